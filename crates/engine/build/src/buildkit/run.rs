//! Runs the builds that clients ask for.

use std::collections::BTreeMap;
use std::sync::Arc;

use skep_buildkit::control::SolveRequest;
use skep_buildkit::failure::{self, Source};
use tokio::sync::mpsc;
use tonic::{Code, Status};

use super::BuildKit;
use super::archives::UPLOAD_REQUEST;
use super::build::{Build, Outcome};
use super::client::SessionClient;
use super::request::build_request;
use super::sessions::Session;
use crate::client::BuildClient;
use crate::context::{ContextFolder, fetch_context};
use crate::output::Inputs;
use crate::progress::ProgressSender;
use crate::request::BuildRequest;
use crate::span::in_build_span;
use crate::{BuildError, BuildResult};

/// Ends a build whose client no longer waits for it.
pub(super) struct BuildGuard<'a> {
    buildkit: &'a BuildKit,
    build: Option<Arc<Build>>,
}

impl<'a> BuildGuard<'a> {
    /// Watches over a build that has just begun.
    pub fn new(buildkit: &'a BuildKit, build: Arc<Build>) -> Self {
        let build = Some(build);
        Self { buildkit, build }
    }

    pub fn finish(mut self, outcome: &Outcome) {
        if let Some(build) = self.build.take() {
            build.cancel.cancel();
            self.buildkit.inner.builds.finish(&build, outcome);
        }
    }
}

impl Drop for BuildGuard<'_> {
    fn drop(&mut self) {
        if let Some(build) = self.build.take() {
            build.cancel.cancel();
            self.buildkit.inner.builds.finish(&build, &Err(canceled()));
        }
    }
}

fn canceled() -> Status {
    Status::cancelled("context canceled")
}

impl BuildKit {
    /// Does what a client asks for, or waits while the client does it step by step.
    pub(super) async fn solve(&self, request: SolveRequest) -> Outcome {
        let build = self.inner.builds.begin(request)?;
        let guard = BuildGuard::new(self, build.clone());
        let graph = build.request.definition.as_ref();
        let is_driven =
            build.request.frontend.is_empty() && graph.is_none_or(|graph| graph.def.is_empty());
        let outcome = match is_driven {
            true => self.wait_for_client(&build).await,
            false => {
                let attributes = build.request.frontend_attrs.clone();
                let inputs = self.inner.builds.inputs(&build.request.frontend_inputs)?;
                let run = self.run(&build, &build.request.frontend, attributes, inputs);
                run.await.map(|result| result.attributes)
            }
        };
        guard.finish(&outcome);
        outcome
    }

    /// Waits until a client that drives its build through the gateway returns from it.
    async fn wait_for_client(&self, build: &Build) -> Outcome {
        let session = self.inner.sessions.get(&build.request.session).await?;
        let mut returned = build.returned.subscribe();
        tokio::select! {
            returned = returned.wait_for(Option::is_some) => {
                let returned = returned.ok().and_then(|returned| returned.clone());
                returned.unwrap_or(Ok(()))?;
                Ok(build.solved.lock().clone())
            }
            () = session.caller.closed() => Err(canceled()),
            () = build.cancel.cancelled() => Err(canceled()),
            () = self.inner.stop.cancelled() => Err(Status::unavailable("the daemon is shutting down")),
        }
    }

    /// Builds, and keeps the progress for clients that ask for it. The build ends with the returned future, the
    /// client's session, or the daemon.
    pub(super) async fn run(
        &self,
        build: &Arc<Build>,
        frontend: &str,
        attributes: BTreeMap<String, String>,
        inputs: Inputs,
    ) -> Result<BuildResult, Status> {
        let session = self.inner.sessions.get(&build.request.session).await?;
        let mut request = build_request(&build.request, frontend, attributes)?;
        let _running = self.inner.running.token();
        let work = async {
            let (progress, events) = mpsc::unbounded_channel();
            let recorded = skep_async::spawn(build.clone().record(events));
            let context = self.context(build, &session, &mut request, &progress);
            let context = context.await?;
            let root = context.as_ref().map(|context| context.root.clone());
            let client = Arc::new(SessionClient::new(session.clone(), root));
            let builder = &self.inner.builder;
            let result = builder.build_with_inputs(inputs, request, client, progress);
            let result = result.await;
            // Clients stop listening when they have the result.
            let _ = recorded.await;
            result.map_err(|error| status(&error))
        };
        tokio::select! {
            result = in_build_span(&build.request.r#ref, work) => result,
            () = session.caller.closed() => Err(canceled()),
            () = build.cancel.cancelled() => Err(canceled()),
            () = self.inner.stop.cancelled() => Err(Status::unavailable("the daemon is shutting down")),
        }
    }

    /// The context, if it is brought here whole before the build begins.
    async fn context(
        &self,
        build: &Build,
        session: &Arc<Session>,
        request: &mut BuildRequest,
        progress: &ProgressSender,
    ) -> Result<Option<ContextFolder>, Status> {
        let address = request.attributes.get("context");
        let is_sent = address.is_some_and(|address| address == UPLOAD_REQUEST);
        if let Some(context) = self.uploaded(session, request).await? {
            return Ok(Some(context));
        }
        if is_sent {
            request.attributes.remove("context");
            let archive = self.inner.archives.take(&build.request.r#ref).await?;
            return Ok(Some(archive));
        }
        let client: Arc<dyn BuildClient> = Arc::new(SessionClient::new(session.clone(), None));
        let images = self.inner.builder.engine().images();
        let fetched = fetch_context(
            Some(&client),
            images,
            request,
            &self.inner.uploads,
            progress,
        );
        fetched.await.map_err(|error| status(&error))
    }
}

/// An error with what clients show of it.
pub(super) fn status(error: &BuildError) -> Status {
    let source = error.location().map(|location| Source {
        file: location.file.to_string(),
        text: location.text.as_bytes().to_vec(),
        lines: location.lines,
    });
    let step = Some(error.step()).filter(|step| !step.is_empty());
    // Clients put the name of any other code before the text.
    failure::status(Code::Unknown, &error.to_string(), source.as_ref(), step)
}
