//! Creates the process of a container with its network, and lets it run.
//!
//! The shim creates namespaces, mounts and cgroups while the engine sets up the network. Then waiting
//! clients are attached, and only after that the program starts. A failure undoes all steps.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use skep_runtime::shim::protocol::Reply;
use tokio_util::sync::CancellationToken;

use super::Lifecycle;
use super::health_check::ProbeStart;
use crate::background::blocking;
use crate::container::Container;
use crate::container::bundle::preparation::Preparation;
use crate::container::files::shared_memory;
use crate::container::networking::plan::NetworkPlan;
use crate::container::networking::swarm_attachments::AttachmentIds;
use crate::container::phase::log_phase;
use crate::container::shim::spawn::{StartFailure, abandon, spawn};
use crate::container::shim::{ShimConnection, ShimConnectionError};
use crate::container::spec::remap;
use crate::error::{EngineError, Result};
use crate::record::{Record, RunState};

impl Lifecycle {
    pub(super) async fn launch(
        self: &Arc<Self>,
        container: &Arc<Container>,
    ) -> Result<(), StartFailure> {
        let (record, attachments) = self.networking.request_attachments(container).await?;
        let launched = self.launch_attached(container, record, &attachments).await;
        if launched.is_err() {
            self.networking
                .release_attachments(attachments.into_values())
                .await;
        }
        launched
    }

    async fn launch_attached(
        self: &Arc<Self>,
        container: &Arc<Container>,
        record: Record,
        attachments: &AttachmentIds,
    ) -> Result<(), StartFailure> {
        if record.task.as_ref().is_some_and(|task| task.has_files)
            && container.live().files.is_empty()
        {
            return Err(EngineError::conflict(
                "the secrets of this task were lost when the daemon restarted",
            )
            .into());
        }
        self.networking.check_links(&record)?;
        let plan = self.networking.plan(&record).await?;
        let mut state = RunState {
            netns: plan.own.clone(),
            attachments: attachments.clone(),
            ..RunState::default()
        };
        self.hold_log_plugin(container);
        let created = match remap::brings_netns(&record, &self.config) {
            false => {
                self.create_in_netns(container, &record, plan, &mut state)
                    .await
            }
            true => {
                self.create_with_netns(container, &record, plan, &mut state)
                    .await
            }
        };
        let launched = match created {
            Ok(()) => log_phase("program", self.run(container, &state)).await,
            Err(failure) => Err(failure),
        };
        if launched.is_err() {
            self.networking.leave(&record.id, &state).await;
            self.end_log(container);
            let _ = shared_memory::remove_bundle(&container.bundle);
            self.bundles.memory_files.forget(&record.id);
            self.mounts.unmount_volumes(container).await;
        }
        launched
    }

    /// Creates a container in a network namespace that exists before it. Bundle and namespace are made at the same
    /// time, and so are the container's process and its network.
    async fn create_in_netns(
        &self,
        container: &Arc<Container>,
        record: &Record,
        plan: NetworkPlan,
        state: &mut RunState,
    ) -> Result<(), StartFailure> {
        let (made, prepared) = tokio::join!(
            log_phase(
                "network namespace",
                self.networking.make_netns(record, &plan)
            ),
            log_phase("image and files", self.prepare(container, record, &plan))
        );
        if let Err(error) = made.and(prepared) {
            self.networking.give_back(&plan);
            return Err(error.into());
        }
        let (spawned, joined) = tokio::join!(
            self.spawn_shim(container),
            log_phase("network", self.networking.join(record, plan, state))
        );
        spawned?;
        if let Err(error) = joined {
            abandon(&container.bundle).await;
            return Err(error.into());
        }
        Ok(())
    }

    /// Creates a container that brings its network namespace, and then the network in that.
    async fn create_with_netns(
        &self,
        container: &Arc<Container>,
        record: &Record,
        plan: NetworkPlan,
        state: &mut RunState,
    ) -> Result<(), StartFailure> {
        let prepared = log_phase("image and files", self.prepare(container, record, &plan));
        if let Err(error) = prepared.await {
            self.networking.give_back(&plan);
            return Err(error.into());
        }
        if let Err(failure) = self.spawn_shim(container).await {
            self.networking.give_back(&plan);
            return Err(failure);
        }
        let joined = match self.networking.adopt_netns(&plan, &container.bundle).await {
            Ok(()) => log_phase("network", self.networking.join(record, plan, state)).await,
            Err(error) => {
                self.networking.give_back(&plan);
                Err(error)
            }
        };
        if let Err(error) = joined {
            abandon(&container.bundle).await;
            return Err(error.into());
        }
        Ok(())
    }

    async fn spawn_shim(&self, container: &Container) -> Result<(), StartFailure> {
        let spawned = spawn(&container.bundle, &self.config.shim_program);
        log_phase("shim", spawned).await
    }

    /// Writes the bundle: everything is resolved and checked here.
    async fn prepare(
        &self,
        container: &Arc<Container>,
        record: &Record,
        plan: &NetworkPlan,
    ) -> Result<()> {
        let work = Preparation {
            bundles: self.bundles.clone(),
            container: container.clone(),
            record: record.clone(),
            files: container.live().files.clone(),
            netns: plan.netns.clone(),
            brings_netns: remap::brings_netns(record, &self.config),
            addresses: plan.addresses(),
            resolver: plan.resolver,
        };
        blocking(move || work.write()).await?
    }

    /// Lets the created container run.
    async fn run(
        self: &Arc<Self>,
        container: &Arc<Container>,
        planned: &RunState,
    ) -> Result<(), StartFailure> {
        // If the daemon ends before the start is recorded, the next daemon finds the network here.
        let mut next = container.state();
        begin(&mut next, planned);
        next.save_copy(&container.bundle);
        self.networking
            .share_name_server(container, &planned.netns)
            .await;
        let started = start_program(container).await;
        let (connection, pid) = match started {
            Ok(started) => started,
            Err(failed) => {
                abandon(&container.bundle).await;
                return Err(failed);
            }
        };
        container.live().run = CancellationToken::new();
        self.begin_health(container, ProbeStart::ContainerStart);
        let recorded = container.change_state(|state| {
            begin(state, planned);
            state.pid = pid;
        });
        if let Err(error) = recorded {
            // A full disk: a container without a record must not run.
            abandon(&container.bundle).await;
            return Err(error.into());
        }
        self.mounts.publish_mounts(container, "mount");
        container.publish_event("start", BTreeMap::new());
        self.networking.refresh_linked_to(container).await;
        self.watch_shim(container.clone(), Some(connection));
        Ok(())
    }
}

/// Updates the state for a start.
fn begin(state: &mut RunState, planned: &RunState) {
    state.running = true;
    state.restarting = false;
    state.paused = false;
    state.oom_killed = false;
    state.exit_code = 0;
    state.error.clear();
    state.started_at = Some(SystemTime::now());
    state.starts += 1;
    state.netns.clone_from(&planned.netns);
    state.endpoints.clone_from(&planned.endpoints);
    state.ports.clone_from(&planned.ports);
    state.attachments.clone_from(&planned.attachments);
}

/// Connects the clients that wait to attach, then lets the program run.
async fn start_program(container: &Container) -> Result<(ShimConnection, i32), StartFailure> {
    let mut connection = ShimConnection::open(&container.bundle)
        .await
        .map_err(|error| refused(error, container))?;
    container.connect_waiting().await;
    match connection.start().await {
        Ok(Reply::Started { pid }) => Ok((connection, pid)),
        Ok(other) => {
            Err(EngineError::Start(format!("the shim answered a start with {other:?}")).into())
        }
        Err(error) => Err(refused(error, container)),
    }
}

fn refused(error: ShimConnectionError, container: &Container) -> StartFailure {
    match error {
        ShimConnectionError::Refused(refusal) => StartFailure {
            exit_code: i64::from(refusal.kind.exit_code()),
            error: EngineError::Start(refusal.message),
        },
        error @ (ShimConnectionError::Disconnected(_) | ShimConnectionError::Silent) => {
            EngineError::Shim {
                doing: "start",
                id: container.id.clone(),
                reason: error.to_string(),
            }
            .into()
        }
    }
}
