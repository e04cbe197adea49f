//! `RUN`, in a container that users can inspect.

use futures::StreamExt as _;
use skep_engine::{AttachOptions, CreateContainer, Engine, StreamKind, WaitCondition};
use skep_image::Progress;
use skep_image::tree::TempTree;
use skep_objects::api::container::{Config, HealthConfig, HostConfig};
use skep_objects::ids::short_id;
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;

use super::ContainerRemoval;
use super::output::write_bytes;
use crate::BuildError;
use crate::plan::RunStep;
use crate::step_containers::{remove, save_id};

/// What the container of a step is made of.
pub(super) struct StepContainer {
    pub engine: Engine,
    /// The image, by its id.
    pub image: String,
    pub run: RunStep,
    /// Variables that neither images nor the cache keep.
    pub private_env: Vec<String>,
    pub host_config: HostConfig,
    pub removal: ContainerRemoval,
    pub output: Progress,
}

/// A step whose container is removed if the build is cancelled; by the next daemon, if this one is ending.
struct RunningStep {
    engine: Engine,
    id: String,
    /// The step's directory; none once the program has ended.
    scratch: Option<TempTree>,
}

impl Drop for RunningStep {
    fn drop(&mut self) {
        if let Some(scratch) = self.scratch.take() {
            let (engine, id, scratch) = (self.engine.clone(), self.id.clone(), scratch.keep());
            skep_async::spawn(async move {
                remove(&engine, &id).await;
                if let Err(error) = skep_image::tree::remove_all(&scratch) {
                    tracing::debug!(%error, "directory of a build step cannot be removed before the next start");
                }
            });
        }
    }
}

impl StepContainer {
    fn request(&self) -> CreateContainer {
        let run = &self.run;
        let mut env = run.env.clone();
        env.extend(self.private_env.iter().cloned());
        let config = Config {
            image: self.image.clone(),
            // Not the image's.
            entrypoint: Some(vec![String::new()]),
            cmd: Some(run.args.clone()),
            env: Some(env),
            healthcheck: Some(HealthConfig {
                test: Some(vec!["NONE".to_owned()]),
                ..HealthConfig::default()
            }),
            ..Config::default()
        };
        let mut host_config = self.host_config.clone();
        if run.network != "default" {
            run.network.clone_into(&mut host_config.network_mode);
        }
        host_config.privileged |= run.is_insecure;
        // What it writes is an image's, which has the host's ids.
        "host".clone_into(&mut host_config.userns_mode);
        "json-file".clone_into(&mut host_config.log_config.driver);
        CreateContainer {
            config,
            host_config,
            ..CreateContainer::default()
        }
    }

    /// Runs it, and puts what it wrote into the new directory `diff` in `scratch`, which is given back.
    pub async fn run(self, scratch: TempTree) -> Result<TempTree, BuildError> {
        // A cancelled build drops this future. That must not interrupt the creation, start or removal of the container.
        let cancelled = CancellationToken::new();
        let _cancel = cancelled.clone().drop_guard();
        let step = skep_async::spawn(self.run_step(scratch, cancelled).in_current_span());
        step.await.map_err(|_| interrupted())?
    }

    async fn run_step(
        self,
        scratch: TempTree,
        cancelled: CancellationToken,
    ) -> Result<TempTree, BuildError> {
        let created = self.engine.create_container(self.request()).await?;
        let (id, shown) = (created.id.as_str(), short_id(&created.id));
        let step = scratch.path().to_owned();
        let mut running = RunningStep {
            engine: self.engine.clone(),
            id: id.to_owned(),
            scratch: Some(scratch),
        };
        save_id(&step, id)?;
        self.output.stream(format!(" ---> Running in {shown}\n"));
        let mut result = self.run_to_end(id, &cancelled).await;
        if cancelled.is_cancelled() {
            return Err(interrupted());
        }
        if result.is_ok() {
            let is_kept = self.removal == ContainerRemoval::Never;
            let taken = self.engine.take_layer(id, step.join("diff"), is_kept);
            result = taken.await.map_err(BuildError::from);
        }
        let scratch = running.scratch.take();
        let is_removed = match self.removal {
            ContainerRemoval::Done => result.is_ok(),
            ContainerRemoval::Always => true,
            ContainerRemoval::Never => false,
        };
        if is_removed {
            remove(&self.engine, id).await;
            self.output
                .stream(format!(" ---> Removed intermediate container {shown}\n"));
        }
        result?;
        scratch.ok_or_else(|| BuildError::invalid("the directory of a step no longer exists"))
    }

    async fn run_to_end(&self, id: &str, cancelled: &CancellationToken) -> Result<(), BuildError> {
        let streams = AttachOptions {
            stream: true,
            stdout: true,
            stderr: true,
            is_lossless: true,
            ..AttachOptions::default()
        };
        let mut attached = self.engine.attach(id, &streams).await?;
        let ended = self.engine.wait(id, WaitCondition::NextExit)?;
        self.engine.start(id).await?;
        let copy_output = async {
            while let Some(written) = attached.output.next().await {
                let (stream, bytes) = written?;
                write_bytes(&self.output, stream == StreamKind::Stderr, &bytes);
            }
            Ok::<_, BuildError>(ended.await)
        };
        let ended = cancelled.run_until_cancelled(copy_output).await;
        let ended = ended.ok_or_else(interrupted)??;
        let code = i32::try_from(ended.status_code).unwrap_or(i32::MAX);
        match (code, ended.error) {
            (0, None) => Ok(()),
            (0, Some(error)) => Err(BuildError::Invalid(error.message)),
            (code, _) => Err(BuildError::Process {
                command: self.run.args.join(" "),
                code,
                is_out_of_memory: false,
            }),
        }
    }
}

fn interrupted() -> BuildError {
    BuildError::invalid("the step was interrupted")
}
