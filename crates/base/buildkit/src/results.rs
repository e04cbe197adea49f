//! The client's `FileSend` service, which receives build results.
//!
//! One method carries either chunks of a file or packets of a folder transfer. The export's index determines which.

use std::convert::Infallible;
use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::BoxStream;
use http::{Request, Response};
use prost::Message as _;
use skep_grpc::BytesCodec;
use tokio::io::{AsyncWrite, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tonic::body::Body;
use tonic::server::{Grpc, NamedService, StreamingService};
use tonic::{Status, Streaming};

use crate::files::transfer::merge_folder;
use crate::files::{Packet, TransferError};
use crate::{connection, names, session};

/// Where the result of an export goes.
#[derive(Debug, Clone)]
pub enum Target {
    /// A folder, whose other content is kept.
    Folder(PathBuf),
    /// A file, which is renamed into place when complete.
    File(PathBuf),
    /// Standard output.
    Stdout,
}

/// The service. Exports count from 0; those that send nothing have no target.
#[derive(Debug, Clone)]
pub struct Results(Arc<Vec<Option<Target>>>);

impl Results {
    /// Receives exports into these targets.
    pub fn new(targets: Vec<Option<Target>>) -> Self {
        Self(Arc::new(targets))
    }

    async fn take(self, request: tonic::Request<Streaming<Bytes>>) -> Answer {
        let id = request.metadata().get(names::EXPORT_ID);
        let id = id.and_then(|id| id.to_str().ok()?.parse::<usize>().ok());
        let target = self.0.get(id.unwrap_or_default()).cloned().flatten();
        let target = target.ok_or_else(|| Status::not_found("no such export"))?;
        let messages = request.into_inner();
        match target {
            Target::Folder(path) => folder(path, messages).await,
            Target::File(path) => {
                let mut name = path.clone().into_os_string();
                name.push(".part");
                let part = PathBuf::from(name);
                let file = tokio::fs::File::create(&part).await.map_err(io)?;
                let written = write(file, messages).await;
                if written.is_ok() {
                    tokio::fs::rename(&part, &path).await.map_err(io)?;
                } else {
                    let _ = tokio::fs::remove_file(&part).await;
                }
                written.map(|()| tonic::Response::new(futures::stream::empty().boxed()))
            }
            Target::Stdout => {
                write(tokio::io::stdout(), messages).await?;
                Ok(tonic::Response::new(futures::stream::empty().boxed()))
            }
        }
    }
}

type Answer = Result<tonic::Response<BoxStream<'static, Result<Bytes, Status>>>, Status>;

fn io(error: std::io::Error) -> Status {
    Status::internal(error.to_string())
}

async fn write(
    mut to: impl AsyncWrite + Unpin,
    mut messages: Streaming<Bytes>,
) -> Result<(), Status> {
    while let Some(message) = messages.message().await? {
        let piece = session::BytesMessage::decode(message);
        let piece = piece.map_err(|error| Status::invalid_argument(error.to_string()))?;
        to.write_all(&piece.data).await.map_err(io)?;
    }
    to.shutdown().await.map_err(io)
}

/// Replies are streamed while the folder is received.
async fn folder(path: PathBuf, messages: Streaming<Bytes>) -> Answer {
    tokio::fs::create_dir_all(&path).await.map_err(io)?;
    let packets = messages.map(|message| {
        let packet = Packet::decode(message?);
        packet.map_err(|error| Status::invalid_argument(error.to_string()))
    });
    let (answers, queue) = mpsc::unbounded_channel::<Packet>();
    let work = skep_async::spawn(async move { merge_folder(&path, packets, answers).await });
    let answers = futures::stream::unfold(queue, |mut queue| async {
        let packet = queue.recv().await?;
        Some((Ok(Bytes::from(packet.encode_to_vec())), queue))
    });
    // An error is the last answer.
    let end = futures::stream::once(async {
        match work.await {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(Err(failed(&error))),
            Err(error) => Some(Err(Status::internal(error.to_string()))),
        }
    });
    let end = end.filter_map(std::future::ready);
    Ok(tonic::Response::new(answers.chain(end).boxed()))
}

fn failed(error: &TransferError) -> Status {
    Status::internal(error.to_string())
}

impl NamedService for Results {
    const NAME: &'static str = "moby.filesync.v1.FileSend";
}

impl tower_service::Service<Request<Body>> for Results {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let results = self.clone();
        Box::pin(async move {
            let mut grpc =
                Grpc::new(BytesCodec).max_decoding_message_size(connection::MAX_MESSAGE_BYTES);
            Ok(grpc.streaming(Method(results), request).await)
        })
    }
}

struct Method(Results);

impl StreamingService<Bytes> for Method {
    type Response = Bytes;
    type ResponseStream = BoxStream<'static, Result<Bytes, Status>>;
    type Future = Pin<Box<dyn Future<Output = Answer> + Send>>;

    fn call(&mut self, request: tonic::Request<Streaming<Bytes>>) -> Self::Future {
        Box::pin(self.0.clone().take(request))
    }
}
