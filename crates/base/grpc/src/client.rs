//! Makes calls of the four kinds that gRPC has.

use bytes::Bytes;
use futures::Stream;
use http::Uri;
use http::uri::PathAndQuery;
use prost::Message;
use tonic::body::Body;
use tonic::client::Grpc;
use tonic::{Request, Response, Status};
use tower::util::BoxCloneSyncService;
use tower::{BoxError, Service, ServiceExt as _};

use crate::codec::{BytesCodec, EncodedRequests, decode, encode, encode_requests};
use crate::{Reply, Streaming};

type BoxedTransport = BoxCloneSyncService<http::Request<Body>, http::Response<Body>, Status>;

/// What carries a client's HTTP/2 requests, such as tonic's `Channel`.
pub trait Transport {
    #[doc(hidden)]
    fn into_boxed(self) -> BoxedTransport;
}

impl<S> Transport for S
where
    S: Service<http::Request<Body>, Response = http::Response<Body>>,
    S: Clone + Send + Sync + 'static,
    S::Error: Into<BoxError>,
    S::Future: Send,
{
    fn into_boxed(self) -> BoxedTransport {
        BoxCloneSyncService::new(self.map_err(|error| Status::from_error(error.into())))
    }
}

/// Calls methods by their paths, which have the form `/PACKAGE.SERVICE/METHOD`.
#[derive(Debug, Clone)]
pub struct Client(Grpc<BoxedTransport>);

impl Client {
    pub fn new(transport: impl Transport) -> Self {
        Self(Grpc::new(transport.into_boxed()))
    }

    /// For a transport that does not add a scheme and an authority to requests itself.
    pub fn with_origin(transport: impl Transport, origin: Uri) -> Self {
        Self(Grpc::with_origin(transport.into_boxed(), origin))
    }

    /// Limits the size of a received message. The default is 4 MiB.
    #[must_use]
    pub fn max_decoding_message_size(self, limit_bytes: usize) -> Self {
        Self(self.0.max_decoding_message_size(limit_bytes))
    }

    pub fn unary<'a, Q: Message, R: Message + Default + 'static>(
        &'a mut self,
        path: &'a str,
        request: Request<Q>,
    ) -> Reply<'a, R> {
        decode_single(self.single_response(path, single_request(request.map(encode))))
    }

    pub fn client_streaming<'a, Q: Message + 'static, R: Message + Default + 'static>(
        &'a mut self,
        path: &'a str,
        requests: Request<impl Stream<Item = Q> + Send + 'static>,
    ) -> Reply<'a, R> {
        decode_single(self.single_response(path, requests.map(encode_requests)))
    }

    pub fn server_streaming<'a, Q: Message, R: Message + Default + 'static>(
        &'a mut self,
        path: &'a str,
        request: Request<Q>,
    ) -> Reply<'a, Streaming<R>> {
        decode_stream(self.response_stream(path, single_request(request.map(encode))))
    }

    pub fn streaming<'a, Q: Message + 'static, R: Message + Default + 'static>(
        &'a mut self,
        path: &'a str,
        requests: Request<impl Stream<Item = Q> + Send + 'static>,
    ) -> Reply<'a, Streaming<R>> {
        decode_stream(self.response_stream(path, requests.map(encode_requests)))
    }

    fn single_response<'a>(
        &'a mut self,
        path: &'a str,
        requests: Request<EncodedRequests>,
    ) -> Reply<'a, Bytes> {
        Box::pin(async move {
            let path = self.prepare(path).await?;
            self.0.client_streaming(requests, path, BytesCodec).await
        })
    }

    fn response_stream<'a>(
        &'a mut self,
        path: &'a str,
        requests: Request<EncodedRequests>,
    ) -> Reply<'a, tonic::Streaming<Bytes>> {
        Box::pin(async move {
            let path = self.prepare(path).await?;
            self.0.streaming(requests, path, BytesCodec).await
        })
    }

    /// Parses the path, and waits until the transport can take a request.
    async fn prepare(&mut self, path: &str) -> Result<PathAndQuery, Status> {
        let path = PathAndQuery::try_from(path)
            .map_err(|error| Status::internal(format!("invalid method {path:?}: {error}")))?;
        let ready = self.0.ready().await;
        ready.map_err(|cause| {
            Status::unknown(format!("Service was not ready: {}", cause.message()))
        })?;
        Ok(path)
    }
}

/// On the wire, a single message is a stream of one.
fn single_request(request: Request<Bytes>) -> Request<EncodedRequests> {
    request.map(|message| -> EncodedRequests { Box::pin(futures::stream::iter([message])) })
}

fn decode_single<R: Message + Default + 'static>(reply: Reply<'_, Bytes>) -> Reply<'_, R> {
    Box::pin(async move {
        let (metadata, bytes, extensions) = reply.await?.into_parts();
        Ok(Response::from_parts(metadata, decode(bytes)?, extensions))
    })
}

fn decode_stream<R: Message + Default + 'static>(
    reply: Reply<'_, tonic::Streaming<Bytes>>,
) -> Reply<'_, Streaming<R>> {
    Box::pin(async move { Ok(reply.await?.map(Streaming::new)) })
}
