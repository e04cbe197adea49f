//! Cache directories on the client, accessed through containerd's content service.

use std::io;

use futures::StreamExt as _;
use skep_buildkit::contents::{
    Action, InfoRequest, InfoResponse, ReadRequest, ReadResponse, WriteRequest, WriteResponse,
};
use skep_buildkit::session::BytesMessage;
use skep_buildkit::{Caller, connection, names};
use skep_grpc::{Client, Streaming};
use tokio::io::AsyncRead;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::io::StreamReader;
use tonic::metadata::AsciiMetadataValue;
use tonic::{Code, Request, Status};

use super::streams::FileWriter;

/// Messages that wait to be sent.
const QUEUED_MESSAGES: usize = 16;

/// A folder, by the name that the session has for it.
pub(super) struct Contents {
    pub caller: Caller,
    pub store: AsciiMetadataValue,
}

impl Contents {
    fn client(&self) -> Client {
        let client = Client::with_origin(self.caller.clone(), Caller::origin());
        client.max_decoding_message_size(connection::MAX_MESSAGE_BYTES)
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        let metadata = request.metadata_mut();
        metadata.insert(names::STORE_ID, self.store.clone());
        request
    }

    /// The content of a blob.
    pub async fn read(
        &self,
        digest: &str,
    ) -> Result<impl AsyncRead + Send + Unpin + use<>, Status> {
        let request = self.request(ReadRequest {
            digest: digest.to_owned(),
            ..ReadRequest::default()
        });
        let mut client = self.client();
        let answers = client.server_streaming(names::READ_CONTENT, request);
        let answers: Streaming<ReadResponse> = answers.await?.into_inner();
        let pieces = answers.map(|answer| match answer {
            Ok(answer) => Ok(io::Cursor::new(answer.data)),
            Err(status) => Err(io::Error::other(status.message().to_owned())),
        });
        Ok(StreamReader::new(pieces))
    }

    async fn has(&self, digest: &str) -> Result<bool, Status> {
        let request = self.request(InfoRequest {
            digest: digest.to_owned(),
        });
        let mut client = self.client();
        match client
            .unary::<_, InfoResponse>(names::CONTENT_INFO, request)
            .await
        {
            Ok(_) => Ok(true),
            Err(status) if status.code() == Code::NotFound => Ok(false),
            Err(status) => Err(status),
        }
    }

    /// Takes a blob, unless the folder has it.
    pub async fn write(&self, digest: &str, bytes: u64) -> Result<Option<FileWriter>, Status> {
        if self.has(digest).await? {
            return Ok(None);
        }
        let (pieces, queue) = mpsc::channel::<BytesMessage>(QUEUED_MESSAGES);
        let written = ReceiverStream::new(queue).map(|piece| (Action::Write, piece.data));
        let end = futures::stream::iter([(Action::Commit, Vec::new())]);
        let (digest, mut offset) = (digest.to_owned(), 0);
        let messages = written.chain(end).map(move |(action, data)| {
            let message = WriteRequest {
                action: action.into(),
                reference: format!("skep-{digest}"),
                total: i64::try_from(bytes).unwrap_or_default(),
                expected: digest.clone(),
                offset,
                data,
            };
            offset += i64::try_from(message.data.len()).unwrap_or_default();
            message
        });
        let request = self.request(messages);
        let mut client = self.client();
        let call = async move {
            let answers = client.streaming(names::WRITE_CONTENT, request).await?;
            let mut answers: Streaming<WriteResponse> = answers.into_inner();
            while answers.message().await?.is_some() {}
            Ok(())
        };
        Ok(Some(FileWriter::new(pieces, call)))
    }
}
