//! BuildKit's protocol over the builder: what `docker buildx`, `docker build` and compose speak.
//!
//! A client opens a session, over which it is asked for files, secrets and credentials ([`sessions`],
//! [`client`]), and asks for the build over a second connection: at once ([`control`]) or step by step
//! ([`gateway`]). What is known of builds is in [`builds`].
//!
//! Invariant: a build ends with whichever of its client's connections ends first.

mod archives;
mod build;
mod builds;
mod client;
mod contents;
mod control;
mod gateway;
mod request;
mod result_graph;
mod run;
mod sessions;
mod source;
mod status;
mod streams;
mod trace;
mod upload;
mod usage;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use http::HeaderMap;
use skep_buildkit::control::control_server::ControlServer;
use skep_buildkit::gateway::llb_bridge_server::LlbBridgeServer;
use skep_buildkit::{connection, pb, worker};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::builder::Builder;
use archives::Archives;
pub use archives::UPLOAD_REQUEST;
use builds::Builds;
use sessions::Sessions;
pub use trace::{TraceMessage, TracedBuild};

/// The version of BuildKit whose protocol this is; clients decide by it what they may ask.
pub const VERSION: &str = "v0.22.0";

/// What clients receive about the host that builds.
#[derive(Debug, Clone)]
pub struct Host {
    /// The engine's id.
    pub id: String,
    /// The host's name.
    pub name: String,
    /// What `host-gateway` stands for.
    pub gateway: String,
    /// Platforms whose programs run here, the own one first: `linux/amd64`. Emulators may come at any time.
    pub platforms: fn() -> Vec<String>,
}

/// The daemon's side of the protocol.
#[derive(Debug, Clone)]
pub struct BuildKit {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    builder: Builder,
    host: Host,
    /// Where archives are unpacked that clients upload.
    uploads: PathBuf,
    sessions: Sessions,
    builds: Builds,
    archives: Archives,
    /// Ends all builds.
    stop: CancellationToken,
    running: TaskTracker,
}

impl BuildKit {
    /// Speaks for `builder`. The folder `uploads` is for its own use.
    pub fn new(builder: Builder, host: Host, uploads: PathBuf) -> Self {
        let inner = Inner {
            builder,
            host,
            uploads,
            sessions: Sessions::default(),
            builds: Builds::default(),
            archives: Archives::default(),
            stop: CancellationToken::new(),
            running: TaskTracker::new(),
        };
        Self {
            inner: Arc::new(inner),
        }
    }

    pub fn builder(&self) -> &Builder {
        &self.inner.builder
    }

    /// Where archives are unpacked that clients upload.
    pub fn uploads(&self) -> &Path {
        &self.inner.uploads
    }

    /// Answers a client's requests until the connection's end.
    pub async fn serve<I>(&self, io: I)
    where
        I: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let control = ControlServer::new(control::Service {
            buildkit: self.clone(),
        });
        let gateway = LlbBridgeServer::new(gateway::Service {
            buildkit: self.clone(),
        });
        let limit = connection::MAX_MESSAGE_BYTES;
        let routes = tonic::service::Routes::new(control.max_decoding_message_size(limit))
            .add_service(gateway.max_decoding_message_size(limit));
        let served = connection::serve(io, routes);
        let done = self.inner.stop.run_until_cancelled(served).await;
        if let Some(Err(error)) = done {
            tracing::debug!(%error, "connection of a build client failed");
        }
    }

    /// Keeps a client's session until the connection's end.
    pub async fn attach_session<I>(&self, headers: &HeaderMap, io: I)
    where
        I: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let attached = self.inner.sessions.attach(headers, io);
        if let Some(Err(error)) = self.inner.stop.run_until_cancelled(attached).await {
            tracing::debug!(%error, "session of a build client failed");
        }
    }

    /// Ends all builds, and waits until nothing of them is left.
    pub async fn shutdown(&self) {
        self.inner.stop.cancel();
        self.inner.running.close();
        self.inner.running.wait().await;
    }

    /// What clients receive about this host.
    fn worker(&self) -> worker::WorkerRecord {
        let host = &self.inner.host;
        let label = |name: &str, value: &str| {
            let name = format!("org.mobyproject.buildkit.worker.{name}");
            (name, value.to_owned())
        };
        let labels = [
            label("executor", "skep"),
            label("hostname", &host.name),
            label("moby.host-gateway-ip", &host.gateway),
            // By this clients know that several platforms, caches and archives can be asked for.
            label("snapshotter", "overlayfs"),
        ];
        let platforms = (host.platforms)().into_iter().map(|platform| {
            let mut parts = platform.split('/').map(str::to_owned);
            pb::Platform {
                os: parts.next().unwrap_or_default(),
                architecture: parts.next().unwrap_or_default(),
                variant: parts.next().unwrap_or_default(),
            }
        });
        worker::WorkerRecord {
            id: host.id.clone(),
            labels: labels.into(),
            platforms: platforms.collect(),
            gc_policy: Vec::new(),
            buildkit_version: Some(version()),
        }
    }
}

fn version() -> worker::BuildkitVersion {
    worker::BuildkitVersion {
        package: "github.com/moby/buildkit".to_owned(),
        version: VERSION.to_owned(),
        revision: String::new(),
    }
}
