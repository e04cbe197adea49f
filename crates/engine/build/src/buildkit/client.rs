//! The client of a build, asked over its session.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::{StreamExt as _, TryStreamExt as _};
use skep_async_trait::async_trait;
use skep_buildkit::files::{self, Folder, Packet, TransferError};
use skep_buildkit::secrets::{GetSecretRequest, secrets_client::SecretsClient};
use skep_buildkit::session::auth_client::AuthClient;
use skep_buildkit::session::file_send_client::FileSendClient;
use skep_buildkit::session::file_sync_client::FileSyncClient;
use skep_buildkit::session::{BytesMessage, CredentialsRequest};
use skep_buildkit::ssh::{self, CheckAgentRequest, ssh_client::SshClient};
use skep_buildkit::{Caller, connection, names};
use skep_image::RegistryAuth;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;
use tokio_stream::wrappers::{ReceiverStream, UnboundedReceiverStream};
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::{Code, Request, Status};

use super::contents::Contents;
use super::sessions::Session;
use super::streams::{self, FileWriter};
use crate::client::{BuildClient, ClientError, Duplex, FolderRequest};

/// Messages that wait to be sent.
const QUEUED_MESSAGES: usize = 16;
/// Docker Hub by the name that clients keep its credentials under.
const DOCKER_HUB: [&str; 2] = ["docker.io", "index.docker.io"];
const DOCKER_HUB_AT_CLIENTS: &str = "registry-1.docker.io";

/// A client, and its context if it uploaded that.
#[derive(Debug)]
pub(super) struct SessionClient {
    session: Arc<Session>,
    context: Option<PathBuf>,
}

impl SessionClient {
    pub fn new(session: Arc<Session>, context: Option<PathBuf>) -> Self {
        Self { session, context }
    }

    /// The connection, if the client answers calls of that method.
    fn caller(&self, method: &str, provided: &'static str) -> Result<Caller, ClientError> {
        match self.session.answers(method) {
            true => Ok(self.session.caller.clone()),
            false => Err(ClientError::NotProvided(provided)),
        }
    }

    /// A folder of the client's that is a cache.
    fn cache_store(&self, store: &str) -> Result<Contents, ClientError> {
        let caller = self.caller(names::READ_CONTENT, "caches in folders")?;
        let store = AsciiMetadataValue::try_from(store.as_bytes());
        let store = store.map_err(|_| {
            let why = "the path of a cache must not contain control characters";
            ClientError::Refused(why.to_owned())
        })?;
        Ok(Contents { caller, store })
    }
}

fn client_error(status: Status) -> ClientError {
    ClientError::Refused(status.message().to_owned())
}

fn transfer_error(error: TransferError) -> ClientError {
    match error {
        TransferError::File(path, error) => ClientError::Io(path.display().to_string(), error),
        other => ClientError::Refused(other.to_string()),
    }
}

/// Adds values under one name, escaped if they are no ASCII.
fn add_metadata(metadata: &mut MetadataMap, name: &'static str, values: &[String]) {
    let (values, is_escaped) = names::encode(values);
    for value in values {
        if let Ok(value) = AsciiMetadataValue::try_from(value) {
            metadata.append(name, value);
        }
    }
    if is_escaped {
        let name = format!("{name}-encoded");
        if let Ok(name) = tonic::metadata::AsciiMetadataKey::from_bytes(name.as_bytes()) {
            metadata.insert(name, AsciiMetadataValue::from_static("1"));
        }
    }
}

#[async_trait]
impl BuildClient for SessionClient {
    fn shared_key(&self) -> String {
        self.session.shared_key.clone()
    }

    fn sent_folder(&self, name: &str) -> Option<PathBuf> {
        self.context.clone().filter(|_| name == "context")
    }

    async fn sync_folder(&self, request: &FolderRequest, into: &Path) -> Result<(), ClientError> {
        if let Some(context) = &self.context {
            let FolderRequest {
                include,
                exclude,
                follow,
                ..
            } = request;
            let folder = Folder::part(context, include, exclude, follow);
            let folder = folder.map_err(|error| ClientError::Refused(error.to_string()))?;
            return files::mirror(folder, into.to_owned())
                .await
                .map_err(transfer_error);
        }
        let caller = self.caller(names::FILE_SYNC, "files")?;
        let (answers, queue) = mpsc::unbounded_channel();
        let mut call = Request::new(UnboundedReceiverStream::new(queue));
        let metadata = call.metadata_mut();
        add_metadata(
            metadata,
            names::FOLDER_NAME,
            std::slice::from_ref(&request.name),
        );
        add_metadata(metadata, names::INCLUDE, &request.include);
        add_metadata(metadata, names::EXCLUDE, &request.exclude);
        add_metadata(metadata, names::FOLLOW, &request.follow);
        let mut client = FileSyncClient::with_origin(caller, Caller::origin())
            .max_decoding_message_size(connection::MAX_MESSAGE_BYTES);
        let packets = client
            .diff_copy(call)
            .await
            .map_err(client_error)?
            .into_inner();
        let packets = packets.inspect_ok(|packet| {
            let bytes = packet.data.len() as u64;
            request.received.fetch_add(bytes, Ordering::Relaxed);
        });
        let received = files::receive_folder(into, packets, answers).await;
        received.map_err(transfer_error)
    }

    async fn secret(&self, id: &str) -> Result<Option<Vec<u8>>, ClientError> {
        let Ok(caller) = self.caller(names::SECRET, "secrets") else {
            return Ok(None);
        };
        let mut client = SecretsClient::with_origin(caller, Caller::origin());
        match client
            .get_secret(GetSecretRequest { id: id.to_owned() })
            .await
        {
            Ok(answer) => Ok(Some(answer.into_inner().data)),
            Err(status) if status.code() == Code::NotFound => Ok(None),
            Err(status) => Err(client_error(status)),
        }
    }

    async fn ssh_agent(&self, id: &str) -> Result<Box<dyn Duplex>, ClientError> {
        let caller = self.caller(names::SSH_AGENT, "an SSH agent")?;
        let id = if id.is_empty() { "default" } else { id };
        let mut client = SshClient::with_origin(caller, Caller::origin());
        let check = CheckAgentRequest { id: id.to_owned() };
        client.check_agent(check).await.map_err(client_error)?;
        let (agent, stream) = tokio::io::duplex(64 << 10);
        let (reader, writer) = tokio::io::split(stream);
        let (messages, queue) = mpsc::channel(QUEUED_MESSAGES);
        let mut call = Request::new(ReceiverStream::new(queue));
        add_metadata(call.metadata_mut(), names::SSH_ID, &[id.to_owned()]);
        skep_async::spawn(async move {
            let message = |data| ssh::BytesMessage { data };
            let requests = streams::read_into(reader, messages, message);
            let replies = async {
                let answers = client.forward_agent(call).await?.into_inner();
                streams::write_from(answers, writer, |message| message.data).await
            };
            // The agent's client sees the connection close.
            let ((), ended) = tokio::join!(requests, replies);
            if let Err(status) = ended {
                tracing::debug!(error = %status.message(), "connection to the SSH agent of a build client failed");
            }
        });
        Ok(Box::new(agent))
    }

    async fn credentials(&self, registry: &str) -> Result<RegistryAuth, ClientError> {
        // dockerode answers this call without listing it.
        let (caller, is_listed) = (
            self.session.caller.clone(),
            self.session.answers(names::CREDENTIALS),
        );
        let host = match DOCKER_HUB.contains(&registry) {
            true => DOCKER_HUB_AT_CLIENTS,
            false => registry,
        };
        let mut client = AuthClient::with_origin(caller, Caller::origin());
        let host = host.to_owned();
        let answer = client.credentials(CredentialsRequest { host }).await;
        if answer.is_err() && !is_listed {
            return Ok(RegistryAuth::default());
        }
        let answer = answer.map_err(client_error)?.into_inner();
        let mut auth = RegistryAuth::default();
        // A secret without a name is a token.
        match answer.username.is_empty() {
            true => auth.identitytoken = answer.secret,
            false => (auth.username, auth.password) = (answer.username, answer.secret),
        }
        Ok(auth)
    }

    async fn send_folder(&self, export: usize, from: &Path) -> Result<(), ClientError> {
        let caller = self.caller(names::FILE_SEND, "an output destination")?;
        let (packets, queue) = mpsc::channel::<Packet>(QUEUED_MESSAGES);
        let mut call = Request::new(ReceiverStream::new(queue));
        add_metadata(call.metadata_mut(), names::EXPORT_ID, &[export.to_string()]);
        // The client answers only when it has seen some of the folder.
        let answers = async move {
            let mut client = skep_grpc::Client::with_origin(caller, Caller::origin());
            let answers = client.streaming(names::FILE_SEND, call).await?;
            Ok::<_, Status>(answers.into_inner())
        };
        let answers = futures::stream::once(answers).try_flatten().boxed();
        let folder = Folder::whole(from).with_owners();
        let sent = files::send_folder(folder, answers, packets).await;
        sent.map_err(transfer_error)
    }

    async fn send_file(
        &self,
        export: usize,
    ) -> Result<Box<dyn AsyncWrite + Send + Unpin>, ClientError> {
        let caller = self.caller(names::FILE_SEND, "an output destination")?;
        let (pieces, queue) = mpsc::channel::<BytesMessage>(QUEUED_MESSAGES);
        let mut call = Request::new(ReceiverStream::new(queue));
        add_metadata(call.metadata_mut(), names::EXPORT_ID, &[export.to_string()]);
        let call = async move {
            let mut client = FileSendClient::with_origin(caller, Caller::origin());
            let mut answers = client.diff_copy(call).await?.into_inner();
            while answers.message().await?.is_some() {}
            Ok(())
        };
        Ok(Box::new(FileWriter::new(pieces, call)))
    }

    async fn read_blob(
        &self,
        store: &str,
        digest: &str,
    ) -> Result<Box<dyn AsyncRead + Send + Unpin>, ClientError> {
        let contents = self.cache_store(store)?;
        let blob = contents.read(digest).await.map_err(client_error)?;
        Ok(Box::new(blob))
    }

    async fn write_blob(
        &self,
        store: &str,
        digest: &str,
        bytes: u64,
    ) -> Result<Option<Box<dyn AsyncWrite + Send + Unpin>>, ClientError> {
        let contents = self.cache_store(store)?;
        match contents.write(digest, bytes).await.map_err(client_error)? {
            Some(writer) => Ok(Some(Box::new(writer))),
            None => Ok(None),
        }
    }
}
