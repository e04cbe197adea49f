use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use tonic::{Code, Request, Response, Status};

use super::*;

/// A service with one method of each kind. prost encodes a `String` as a message with one field.
struct Words;

type WordStream = BoxStream<'static, Result<String, Status>>;

impl Words {
    fn upper(&self, request: Request<String>) -> Reply<'_, String> {
        let mut response = Response::new(request.get_ref().to_uppercase());
        *response.metadata_mut() = request.metadata().clone();
        Box::pin(async { Ok(response) })
    }

    fn join(&self, request: Request<Streaming<String>>) -> Reply<'_, String> {
        Box::pin(async { Ok(Response::new(request.into_inner().try_collect().await?)) })
    }

    fn split(&self, request: Request<String>) -> Reply<'_, WordStream> {
        let words = request.get_ref().split(' ').map(|word| Ok(word.to_owned()));
        let words: Vec<_> = words.chain([Err(Status::aborted("no more"))]).collect();
        Box::pin(async { Ok(Response::new(stream::iter(words).boxed())) })
    }

    fn echo(&self, request: Request<Streaming<Vec<u8>>>) -> Reply<'_, Streaming<Vec<u8>>> {
        Box::pin(async { Ok(Response::new(request.into_inner())) })
    }
}

impl Dispatch<Self> for Words {
    const NAME: &'static str = "Words";

    fn dispatch(call: Call<Self>) -> HttpReply {
        match call.path() {
            "/Words/Upper" => call.unary(Self::upper),
            "/Words/Join" => call.client_streaming(Self::join),
            "/Words/Split" => call.server_streaming(Self::split),
            "/Words/Echo" => call.streaming(Self::echo),
            _ => call.unimplemented(),
        }
    }
}

fn client() -> Client {
    Client::new(Server::<Words, _>::new(Words).max_decoding_message_size(100))
}

async fn unary(client: &mut Client, path: &str, message: &[u8]) -> Result<String, Code> {
    let response = client.unary(path, Request::new(message.to_vec())).await;
    response
        .map(Response::into_inner)
        .map_err(|status| status.code())
}

#[tokio::test]
async fn a_unary_call_carries_metadata_both_ways() {
    let mut request = Request::new("word".to_owned());
    request.metadata_mut().insert("id", "7".parse().unwrap());
    let response: Response<String> = client().unary("/Words/Upper", request).await.unwrap();
    assert_eq!(response.get_ref(), "WORD");
    assert_eq!(response.metadata().get("id").unwrap(), "7");
}

#[tokio::test]
async fn a_stream_of_requests_arrives_in_order_with_its_empty_messages() {
    let words = Request::new(stream::iter(["a", "", "b"].map(str::to_owned)));
    let mut client = client();
    let joined: Response<String> = client.client_streaming("/Words/Join", words).await.unwrap();
    assert_eq!(joined.get_ref(), "ab");
}

#[tokio::test]
async fn a_stream_of_responses_delivers_its_messages_before_its_error() {
    let mut client = client();
    let response = client.server_streaming("/Words/Split", Request::new("a b".to_owned()));
    let mut words: Streaming<String> = response.await.unwrap().into_inner();
    assert_eq!(words.message().await.unwrap().unwrap(), "a");
    assert_eq!(words.message().await.unwrap().unwrap(), "b");
    assert_eq!(words.message().await.unwrap_err().code(), Code::Aborted);
    assert_eq!(words.message().await.unwrap(), None);
}

#[tokio::test]
async fn a_stream_ends_at_a_message_that_cannot_be_decoded() {
    let messages = Request::new(stream::iter([b"a".to_vec(), vec![0xff], b"b".to_vec()]));
    let mut client = client();
    let response = client.streaming("/Words/Echo", messages).await.unwrap();
    let mut words: Streaming<String> = response.into_inner();
    assert_eq!(words.message().await.unwrap().unwrap(), "a");
    assert_eq!(words.message().await.unwrap_err().code(), Code::Internal);
    assert_eq!(words.message().await.unwrap(), None);
}

#[tokio::test]
async fn bad_calls_fail_with_the_codes_of_grpc() {
    let mut client = client();
    let unknown_method = unary(&mut client, "/Words/Lower", b"a").await;
    assert_eq!(unknown_method, Err(Code::Unimplemented));
    let invalid_utf8 = unary(&mut client, "/Words/Upper", &[0xff]).await;
    assert_eq!(invalid_utf8, Err(Code::Internal));
    let over_the_servers_limit = unary(&mut client, "/Words/Upper", &[b'a'; 100]).await;
    assert_eq!(over_the_servers_limit, Err(Code::OutOfRange));

    let mut client = client.max_decoding_message_size(10);
    let over_the_clients_limit = unary(&mut client, "/Words/Upper", &[b'a'; 10]).await;
    assert_eq!(over_the_clients_limit, Err(Code::OutOfRange));
}
