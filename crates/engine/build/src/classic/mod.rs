//! The classic builder, for clients without BuildKit support: the request is an archive, the response is JSON lines.
//!
//! Each instruction makes an image from the one before it, with a container for each `RUN`, and the cache is
//! these images. So users look into any step of a build, by `docker run` and `docker commit`.
//!
//! - [`client`]: what such a client provides: the files that it sent, and credentials.
//! - `ignored`: the Dockerfile in these files, and what `.dockerignore` leaves out of them.
//! - `work`: goes through the stages; `steps` does one instruction, `container` one `RUN`.
//! - `step_cache`: finds images of steps that were done before.

mod client;
mod container;
mod ignored;
mod output;
mod stage;
mod step_cache;
mod steps;
mod work;

use std::path::PathBuf;
use std::sync::Arc;

use skep_image::{Progress, ProgressMessage};
use skep_objects::api::container::HostConfig;
use skep_objects::ids::new_hex_id;
use tokio::io::AsyncRead;
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

pub(crate) use client::ArchiveClient;
pub use client::Credentials;

use crate::BuildError;
use crate::builder::Builder;
use crate::context::{self, fetch_context, unpack_archive};
use crate::report::Reporter;
use crate::request::BuildRequest;
use crate::span::in_build_span;
use output::forward_output;
use work::ClassicWork;

#[derive(Debug, Default)]
pub struct ClassicRequest {
    /// What is to be built. Its export names the image.
    pub request: BuildRequest,
    /// Only the steps of these images are used again; with none named, those of all images that are here.
    pub cache_from: Vec<String>,
    /// Network, limits and rights of the steps' containers.
    pub host_config: HostConfig,
    pub removal: ContainerRemoval,
    pub credentials: Credentials,
    /// The answer has only the id of the image.
    pub is_quiet: bool,
    pub uploads: PathBuf,
}

/// When the container of a step is removed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ContainerRemoval {
    /// After a step that went well: one that failed can be looked into.
    #[default]
    Done,
    Always,
    Never,
}

/// A build under way. It ends with this.
#[derive(Debug)]
pub struct ClassicBuild {
    lines: mpsc::UnboundedReceiver<ProgressMessage>,
    task: AbortOnDropHandle<Result<(), BuildError>>,
}

impl ClassicBuild {
    /// Begins. The context is `archive`, unless the request names another.
    pub fn spawn(
        builder: Builder,
        request: ClassicRequest,
        archive: impl AsyncRead + Send + Unpin + 'static,
    ) -> Self {
        let (sender, lines) = mpsc::unbounded_channel();
        let work = run(builder, request, archive, Progress::to(sender));
        let task = skep_async::spawn(async move { in_build_span(&new_hex_id(), work).await });
        Self {
            lines,
            task: AbortOnDropHandle::new(task),
        }
    }

    /// The next line; at the end nothing, or why there is no result.
    pub async fn next(&mut self) -> Result<Option<ProgressMessage>, BuildError> {
        if let Some(line) = self.lines.recv().await {
            return Ok(Some(line));
        }
        match (&mut self.task).await {
            Ok(result) => result.map(|()| None),
            Err(error) => Err(BuildError::Invalid(format!("the build failed: {error}"))),
        }
    }
}

async fn run(
    builder: Builder,
    request: ClassicRequest,
    archive: impl AsyncRead + Send + Unpin + 'static,
    output: Progress,
) -> Result<(), BuildError> {
    let mut build_request = request.request.clone();
    let (progress, events) = mpsc::unbounded_channel();
    let uploads = &request.uploads;
    let context = match build_request.attributes.contains_key("context") {
        true => {
            // For this builder `.git` always stays.
            let key = context::KEEP_GIT_DIR;
            let given = build_request
                .attributes
                .insert(key.to_owned(), "1".to_owned());
            let images = builder.engine().images();
            let fetched = fetch_context(None, images, &mut build_request, uploads, &progress);
            let context = fetched.await?;
            build_request.attributes.remove(key);
            let given = given.map(|given| (key.to_owned(), given));
            build_request.attributes.extend(given);
            context
        }
        false => Some(unpack_archive(archive, uploads).await?),
    };
    let root = context.as_ref().map(|context| context.root.clone());
    let client = Arc::new(ArchiveClient::new(root, request.credentials.clone()));
    let step_output = match request.is_quiet {
        true => Progress::none(),
        false => output.clone(),
    };
    let forwarded = forward_output(events, step_output.clone());
    let work = ClassicWork {
        builder,
        request,
        client,
        output: step_output,
        reporter: Reporter::new(progress),
    };
    let (result, ()) = tokio::join!(work.finish(build_request, &output), forwarded);
    result
}

/// Why a build failed, in the classic builder's words; with the exit code if a program did.
#[must_use]
pub fn failure(error: &BuildError) -> (String, Option<i32>) {
    match error.cause() {
        BuildError::Process { command, code, .. } => {
            let text = format!("The command '{command}' returned a non-zero code: {code}");
            (text, Some(*code))
        }
        other => (other.to_string(), None),
    }
}
