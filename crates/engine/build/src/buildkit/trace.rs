//! Builds of clients that ask by `POST /build` and get BuildKit's messages (`moby.buildkit.trace`): Docker's command line
//! before it had buildx, with a session, and programs that send all they have with the request.

use std::sync::Arc;

use prost::Message as _;
use skep_buildkit::control::{CacheOptions, CacheOptionsEntry, Exporter, SolveRequest};
use skep_buildkit::names;
use tokio::io::AsyncRead;
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;

use super::BuildKit;
use super::build::{Build, Outcome};
use super::run::{BuildGuard, status};
use crate::BuildError;
use crate::classic::{ArchiveClient, Credentials};
use crate::context::{ContextFolder, fetch_context, unpack_archive};
use crate::request::{BuildRequest, CacheLocation};
use crate::span::in_build_span;

/// A build under way. It ends with this.
#[derive(Debug)]
pub struct TracedBuild {
    build: Option<Arc<Build>>,
    known: usize,
    task: AbortOnDropHandle<Outcome>,
}

#[derive(Debug)]
pub enum TraceMessage {
    /// BuildKit's `StatusResponse`, encoded.
    Status(Vec<u8>),
    /// The id of the image; empty if there is none.
    Done(String),
    Failed(String),
}

impl BuildKit {
    /// Begins the build `id` for the client of `session`.
    pub async fn trace(&self, id: &str, session: &str, request: BuildRequest) -> TracedBuild {
        let cache = |location: CacheLocation| CacheOptionsEntry {
            r#type: location.kind,
            attrs: location.attributes,
        };
        let exporters = request.exports.into_iter().map(|export| Exporter {
            r#type: export.kind,
            attrs: export.attributes,
        });
        let request = SolveRequest {
            r#ref: id.to_owned(),
            session: session.to_owned(),
            frontend: names::DOCKERFILE.to_owned(),
            frontend_attrs: request.attributes,
            exporters: exporters.collect(),
            entitlements: request.entitlements,
            cache: Some(CacheOptions {
                imports: request.cache_imports.into_iter().map(cache).collect(),
                exports: request.cache_exports.into_iter().map(cache).collect(),
                ..CacheOptions::default()
            }),
            ..SolveRequest::default()
        };
        let buildkit = self.clone();
        let task = skep_async::spawn(async move { buildkit.solve(request).await });
        TracedBuild {
            build: self.inner.builds.get(id).await.ok(),
            known: 0,
            task: AbortOnDropHandle::new(task),
        }
    }

    /// Begins the build `id` for a client without a session. The context is `archive`, unless the request names
    /// another.
    ///
    /// # Errors
    /// The archive is broken.
    pub async fn trace_sent(
        &self,
        id: &str,
        archive: impl AsyncRead + Send + Unpin + 'static,
        credentials: Credentials,
        request: BuildRequest,
    ) -> Result<TracedBuild, BuildError> {
        let sent = match request.attributes.contains_key("context") {
            true => None,
            false => Some(unpack_archive(archive, self.uploads()).await?),
        };
        let listed = SolveRequest {
            r#ref: id.to_owned(),
            frontend: names::DOCKERFILE.to_owned(),
            frontend_attrs: request.attributes.clone(),
            ..SolveRequest::default()
        };
        let refused = |status: Status| BuildError::Invalid(status.message().to_owned());
        let build = self.inner.builds.begin(listed).map_err(refused)?;
        let (buildkit, running) = (self.clone(), build.clone());
        let task = skep_async::spawn(async move {
            let guard = BuildGuard::new(&buildkit, running.clone());
            let _running = buildkit.inner.running.token();
            let work = buildkit.build_sent(&running, sent, credentials, request);
            let outcome = tokio::select! {
                outcome = in_build_span(&running.request.r#ref, work) => outcome,
                () = running.cancel.cancelled() => Err(Status::cancelled("context canceled")),
                () = buildkit.inner.stop.cancelled() => Err(Status::unavailable("the daemon is shutting down")),
            };
            guard.finish(&outcome);
            outcome
        });
        Ok(TracedBuild {
            build: Some(build),
            known: 0,
            task: AbortOnDropHandle::new(task),
        })
    }

    async fn build_sent(
        &self,
        build: &Arc<Build>,
        sent: Option<ContextFolder>,
        credentials: Credentials,
        mut request: BuildRequest,
    ) -> Outcome {
        let failed = |error: BuildError| status(&error);
        let (progress, events) = mpsc::unbounded_channel();
        let recorded = skep_async::spawn(build.clone().record(events));
        let builder = self.builder();
        let context = match sent {
            None => {
                let images = builder.engine().images();
                let fetched = fetch_context(None, images, &mut request, self.uploads(), &progress);
                fetched.await.map_err(failed)?
            }
            sent => sent,
        };
        let root = context.as_ref().map(|context| context.root.clone());
        let client = Arc::new(ArchiveClient::new(root, credentials));
        let result = builder.build(request, client, progress).await;
        // Clients stop listening when they have the result.
        let _ = recorded.await;
        result.map(|result| result.attributes).map_err(failed)
    }

    /// Cancels a build, if there is one with that id.
    pub fn cancel(&self, id: &str) -> bool {
        let build = self.inner.builds.find(id);
        build.inspect(|build| build.cancel.cancel()).is_some()
    }
}

impl TracedBuild {
    /// The next message; the last is the result.
    pub async fn next(&mut self) -> Option<TraceMessage> {
        if let Some(build) = &self.build {
            if let Some(message) = build.next(self.known).await {
                self.known += 1;
                return Some(TraceMessage::Status(message.encode_to_vec()));
            }
            self.build = None;
            let outcome = (&mut self.task).await;
            return Some(match outcome {
                Ok(Ok(mut attributes)) => {
                    let id = attributes.remove("containerimage.config.digest");
                    TraceMessage::Done(id.unwrap_or_default())
                }
                Ok(Err(status)) => TraceMessage::Failed(status.message().to_owned()),
                Err(error) => TraceMessage::Failed(format!("the build failed: {error}")),
            });
        }
        None
    }
}
