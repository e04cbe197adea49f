//! Answers what the daemon asks for while it builds: files, secrets, credentials.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use futures::StreamExt as _;
use futures::stream::BoxStream;
use skep_async_trait::async_trait;
use skep_buildkit::files::{self, Folder, Packet};
use skep_buildkit::health::health_check_response::ServingStatus;
use skep_buildkit::health::health_server::{Health, HealthServer};
use skep_buildkit::health::{HealthCheckRequest, HealthCheckResponse};
use skep_buildkit::results::{Results, Target};
use skep_buildkit::secrets::secrets_server::{Secrets, SecretsServer};
use skep_buildkit::secrets::{GetSecretRequest, GetSecretResponse};
use skep_buildkit::session::auth_server::{Auth, AuthServer};
use skep_buildkit::session::file_sync_server::{FileSync, FileSyncServer};
use skep_buildkit::session::{CredentialsRequest, CredentialsResponse};
use skep_buildkit::ssh::ssh_server::{Ssh, SshServer};
use skep_buildkit::ssh::{self, CheckAgentRequest, CheckAgentResponse};
use skep_buildkit::upload::upload_server::{Upload, UploadServer};
use skep_buildkit::{names, upload};
use skep_grpc::Streaming;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::sync::mpsc;
use tonic::metadata::MetadataMap;
use tonic::service::Routes;
use tonic::{Request, Response, Status};

use super::secrets::SecretSource;
use crate::credentials::Credentials;

type ResponseStream<T> = BoxStream<'static, Result<T, Status>>;

#[derive(Debug, Clone, Default)]
pub(super) struct Session(Arc<SessionResources>);

#[derive(Debug, Default)]
pub(super) struct SessionResources {
    pub folders: BTreeMap<String, PathBuf>,
    pub secrets: BTreeMap<String, SecretSource>,
    pub agents: BTreeMap<String, PathBuf>,
    /// By registry.
    pub credentials: BTreeMap<String, Credentials>,
    /// The beginning of the archive on standard input, read to find out that it is one.
    pub upload: Mutex<Option<Vec<u8>>>,
}

/// The calls that this session answers.
pub(super) const METHODS: [&str; 7] = [
    names::FILE_SYNC,
    names::FILE_SEND,
    names::CREDENTIALS,
    names::SECRET,
    names::SSH_AGENT,
    names::UPLOAD,
    "/moby.sshforward.v1.SSH/CheckAgent",
];

impl Session {
    pub fn new(resources: SessionResources) -> Self {
        Self(Arc::new(resources))
    }

    /// The services; results go to `targets`.
    pub fn routes(&self, targets: Vec<Option<Target>>) -> Routes {
        Routes::new(FileSyncServer::new(self.clone()))
            .add_service(AuthServer::new(self.clone()))
            .add_service(SecretsServer::new(self.clone()))
            .add_service(SshServer::new(self.clone()))
            .add_service(UploadServer::new(self.clone()))
            .add_service(HealthServer::new(self.clone()))
            .add_service(Results::new(targets))
    }
}

/// All values of a header, decoded if the daemon has encoded them.
fn values(metadata: &MetadataMap, name: &str) -> Vec<String> {
    let is_encoded = metadata.contains_key(format!("{name}-encoded"));
    let texts = metadata.get_all(name).iter();
    let texts = texts.filter_map(|value| value.to_str().ok());
    let decode = |text: &str| match is_encoded {
        true => names::decode(text),
        false => text.to_owned(),
    };
    texts.map(decode).collect()
}

#[async_trait]
impl FileSync for Session {
    type DiffCopyStream = ResponseStream<Packet>;

    async fn diff_copy(
        &self,
        request: Request<Streaming<Packet>>,
    ) -> Result<Response<Self::DiffCopyStream>, Status> {
        let metadata = request.metadata();
        let of = |name| values(metadata, name);
        let name = of(names::FOLDER_NAME)
            .into_iter()
            .next()
            .unwrap_or_default();
        let root = self
            .0
            .folders
            .get(&name)
            .ok_or_else(|| Status::not_found(format!("no access allowed to dir {name:?}")))?;
        let (include, exclude, follow) =
            (of(names::INCLUDE), of(names::EXCLUDE), of(names::FOLLOW));
        let folder = Folder::part(root, &include, &exclude, &follow);
        let folder = folder.map_err(|error| Status::invalid_argument(error.to_string()))?;
        let (packets, queue) = mpsc::channel(64);
        let asked = request.into_inner();
        let work = skep_async::spawn(files::send_folder(folder, asked, packets));
        let packets = futures::stream::unfold(queue, |mut queue| async {
            Some((Ok(queue.recv().await?), queue))
        });
        let end = futures::stream::once(async {
            let ended = work.await.ok()?;
            ended
                .err()
                .map(|error| Err(Status::internal(error.to_string())))
        });
        let end = end.filter_map(std::future::ready);
        Ok(Response::new(packets.chain(end).boxed()))
    }
}

#[async_trait]
impl Auth for Session {
    async fn credentials(
        &self,
        request: Request<CredentialsRequest>,
    ) -> Result<Response<CredentialsResponse>, Status> {
        let host = request.into_inner().host;
        let key = match host.ends_with("docker.io") {
            true => crate::credentials::DOCKER_HUB,
            false => &host,
        };
        let found = self.0.credentials.get(key).cloned().unwrap_or_default();
        Ok(Response::new(match found.token.is_empty() {
            true => CredentialsResponse {
                username: found.user,
                secret: found.password,
            },
            false => CredentialsResponse {
                username: String::new(),
                secret: found.token,
            },
        }))
    }
}

#[async_trait]
impl Secrets for Session {
    async fn get_secret(
        &self,
        request: Request<GetSecretRequest>,
    ) -> Result<Response<GetSecretResponse>, Status> {
        let id = request.into_inner().id;
        let source = self.0.secrets.get(&id);
        let source = source.ok_or_else(|| Status::not_found(format!("secret {id} not found")))?;
        let data = source.read();
        let data = data.map_err(|error| Status::internal(format!("secret {id}: {error}")))?;
        Ok(Response::new(GetSecretResponse { data }))
    }
}

#[async_trait]
impl Ssh for Session {
    type ForwardAgentStream = ResponseStream<ssh::BytesMessage>;

    async fn check_agent(
        &self,
        request: Request<CheckAgentRequest>,
    ) -> Result<Response<CheckAgentResponse>, Status> {
        let id = request.into_inner().id;
        let id = if id.is_empty() { "default" } else { &id };
        match self.0.agents.contains_key(id) {
            true => Ok(Response::new(CheckAgentResponse {})),
            false => Err(Status::not_found(format!("unset ssh forward key {id}"))),
        }
    }

    async fn forward_agent(
        &self,
        request: Request<Streaming<ssh::BytesMessage>>,
    ) -> Result<Response<Self::ForwardAgentStream>, Status> {
        let id = values(request.metadata(), names::SSH_ID).into_iter().next();
        let id = id.unwrap_or_else(|| "default".to_owned());
        let socket = self.0.agents.get(&id);
        let socket = socket.ok_or_else(|| Status::not_found(format!("no SSH agent {id}")))?;
        let agent = UnixStream::connect(socket).await;
        let agent = agent.map_err(|error| Status::unavailable(format!("SSH agent: {error}")))?;
        let (reader, mut writer) = agent.into_split();
        let mut asked = request.into_inner();
        skep_async::spawn(async move {
            while let Ok(Some(message)) = asked.message().await {
                if writer.write_all(&message.data).await.is_err() {
                    return;
                }
            }
        });
        let pieces = chunks(reader, Vec::new());
        let answers = pieces.map(|data| Ok(ssh::BytesMessage { data: data? }));
        Ok(Response::new(answers.boxed()))
    }
}

#[async_trait]
impl Upload for Session {
    type PullStream = ResponseStream<upload::BytesMessage>;

    async fn pull(
        &self,
        _: Request<Streaming<upload::BytesMessage>>,
    ) -> Result<Response<Self::PullStream>, Status> {
        let head = self
            .0
            .upload
            .lock()
            .unwrap_or_else(|poisoned| poisoned.into_inner())
            .take();
        let head = head.ok_or_else(|| Status::not_found("no such upload"))?;
        let pieces = chunks(tokio::io::stdin(), head);
        let messages = pieces.map(|data| Ok(upload::BytesMessage { data: data? }));
        Ok(Response::new(messages.boxed()))
    }
}

#[async_trait]
impl Health for Session {
    async fn check(
        &self,
        _: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        let status = ServingStatus::Serving.into();
        Ok(Response::new(HealthCheckResponse { status }))
    }
}

/// `head`, then what the reader gives.
fn chunks(
    reader: impl tokio::io::AsyncRead + Send + Unpin + 'static,
    head: Vec<u8>,
) -> ResponseStream<Vec<u8>> {
    let rest = futures::stream::unfold(reader, |mut reader| async {
        let mut piece = vec![0; 64 << 10];
        match reader.read(&mut piece).await {
            Ok(0) => None,
            Ok(length) => {
                piece.truncate(length);
                Some((Ok(piece), reader))
            }
            Err(error) => Some((Err(Status::internal(error.to_string())), reader)),
        }
    });
    let head = futures::stream::iter(Some(head).filter(|head| !head.is_empty()).map(Ok));
    head.chain(rest).boxed()
}
