//! Runs a step to completion, even if the caller stops waiting.

use std::os::unix::fs::symlink;
use std::path::Path;
use std::sync::Arc;

use skep_async::boxed;
use skep_objects::ErrorKind;
use skep_objects::ids::new_hex_id;
use skep_runtime::shim::protocol::{Attach, Event, Kind, Request};
use tokio_util::sync::CancellationToken;

use super::bundle::StepBundle;
use super::{Step, StepEnd, StepOutput};
use crate::background::blocking;
use crate::container::files::shared_memory;
use crate::container::networking::plan::NetworkPlan;
use crate::container::shim::spawn::{abandon, spawn};
use crate::container::shim::{ShimConnection, ShimConnectionError};
use crate::container::step::Steps;
use crate::error::{EngineError, Result};
use crate::interface::StreamKind;
use crate::record::{Record, RunState};

impl Steps {
    /// Runs a step of a build. When the future is dropped, the step ends, and what it held is dropped once
    /// nothing of it is left.
    ///
    /// # Errors
    /// It could not be started, or the daemon is shutting down. A program that fails is not an error.
    pub(crate) async fn run_step(
        self: &Arc<Self>,
        step: Step,
        output: StepOutput,
    ) -> Result<StepEnd> {
        let over = CancellationToken::new();
        let _over = over.clone().drop_guard();
        let steps = self.clone();
        let running = self.background.tasks.spawn(boxed(async move {
            steps.run_to_end(step, output, &over).await
        }));
        let ended = running.await;
        ended.map_err(|error| EngineError::refused(ErrorKind::Internal, error.to_string()))?
    }

    async fn run_to_end(
        &self,
        mut step: Step,
        output: StepOutput,
        over: &CancellationToken,
    ) -> Result<StepEnd> {
        let held = std::mem::replace(&mut step.held, Box::new(()));
        let record = step.record(new_hex_id(), &self.bundles.settings.current());
        // Whatever has no container there is removed by the next daemon.
        let place = self
            .bundles
            .config
            .exec_root
            .join("containers")
            .join(&record.id);
        let secret = format!("{}-bundle", record.id);
        let bundle = match step.secret_env.is_empty() {
            true => place.clone(),
            false => {
                let bundle = self.bundles.memory_files.directory(&secret)?.join("bundle");
                symlink(&bundle, &place).map_err(EngineError::io("link", &place))?;
                bundle
            }
        };
        let ended = self.run_in_network(step, &record, &bundle, output, over);
        let ended = ended.await;
        self.bundles.memory_files.forget(&record.id);
        let _ = shared_memory::remove_bundle(&bundle);
        if bundle != place {
            let _ = std::fs::remove_file(&place);
            self.bundles.memory_files.forget(&secret);
        }
        drop(held);
        ended
    }

    async fn run_in_network(
        &self,
        step: Step,
        record: &Record,
        bundle: &Path,
        output: StepOutput,
        over: &CancellationToken,
    ) -> Result<StepEnd> {
        let plan = self.networking.plan(record).await?;
        let mut state = RunState {
            netns: plan.own.clone(),
            ..RunState::default()
        };
        let (made, written) = tokio::join!(
            self.networking.make_netns(record, &plan),
            self.write_step(step, record, bundle, &plan)
        );
        let ended = match made.and(written) {
            Err(error) => {
                self.networking.give_back(&plan);
                Err(error)
            }
            Ok(()) => {
                let (created, joined) = tokio::join!(
                    spawn(bundle, &self.bundles.config.shim_program),
                    self.networking.join(record, plan, &mut state)
                );
                match (created, joined) {
                    (Ok(()), Ok(())) => self.follow_step(bundle, output, over).await,
                    (Ok(()), Err(error)) => {
                        abandon(bundle).await;
                        Err(error)
                    }
                    (Err(failed), _) => Err(failed.error),
                }
            }
        };
        // The removal of its interfaces is not awaited.
        let (networking, id) = (self.networking.clone(), record.id.clone());
        self.background
            .tasks
            .spawn(boxed(async move { networking.leave(&id, &state).await }));
        ended
    }

    async fn write_step(
        &self,
        step: Step,
        record: &Record,
        bundle: &Path,
        plan: &NetworkPlan,
    ) -> Result<()> {
        let (bundles, record, bundle) = (self.bundles.clone(), record.clone(), bundle.to_owned());
        let (netns, resolver) = (plan.netns.clone(), plan.resolver);
        let write = move || {
            let bundle = StepBundle {
                bundles: &bundles,
                step: &step,
                record: &record,
                dir: &bundle,
                netns,
                resolver,
            };
            bundle.write()
        };
        blocking(write).await?
    }

    /// Lets the created container run and passes on what it writes.
    async fn follow_step(
        &self,
        bundle: &Path,
        mut output: StepOutput,
        over: &CancellationToken,
    ) -> Result<StepEnd> {
        let shim = match begin(bundle).await {
            Ok(shim) => shim,
            Err(error) => {
                abandon(bundle).await;
                return Err(error);
            }
        };
        let (mut frames, _write, mut pending) = shim.split();
        let mut is_out_of_memory = false;
        loop {
            let next = match pending.pop_front() {
                Some(frame) => Ok(Some(frame)),
                None => tokio::select! {
                    next = frames.next() => next,
                    () = over.cancelled() => Ok(None),
                    () = self.background.stopping.cancelled() => Ok(None),
                },
            };
            let Ok(Some(frame)) = next else {
                abandon(bundle).await;
                let why = "the step was canceled";
                return Err(EngineError::refused(ErrorKind::Unavailable, why));
            };
            match frame.kind {
                Kind::Stdout => output(StreamKind::Stdout, frame.payload),
                Kind::Stderr => output(StreamKind::Stderr, frame.payload),
                Kind::Event => match frame.event() {
                    Ok(Event::Exited { exec: None, exit }) => {
                        return Ok(StepEnd {
                            code: exit.code,
                            is_out_of_memory: is_out_of_memory || exit.oom_killed,
                        });
                    }
                    Ok(Event::OutOfMemory) => is_out_of_memory = true,
                    _ => {}
                },
                Kind::Request | Kind::Reply | Kind::Stdin => {}
            }
        }
    }
}

async fn begin(bundle: &Path) -> Result<ShimConnection> {
    let told = |error: ShimConnectionError| EngineError::Start(error.to_string());
    let mut shim = ShimConnection::open(bundle).await.map_err(told)?;
    let attach = Request::Attach(Attach {
        stdout: true,
        stderr: true,
        lossless: true,
        ..Attach::default()
    });
    shim.call(&attach).await.map_err(told)?;
    shim.start().await.map_err(told)?;
    Ok(shim)
}
