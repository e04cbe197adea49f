//! The engine of one host, as the API server and the agent use it.
//!
//! [`Engine`] is a facade: each method delegates to the part that does the work. The parts are put together in
//! `open`. Each method names a container by full id, name or unique id prefix.

mod directories;
mod disk_usage;
mod exec;
mod image_users;
mod open;
mod plugins;
mod sockets;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use skep_image::Images;
use skep_net::Net;
use skep_objects::api::container::{
    self as api, Change, PathStat, PruneResponse, TopResponse, UpdateConfig, UpdateResponse,
    WaitResponse,
};
use skep_objects::api::stats::Stats;
use skep_objects::swarmkit;
use skep_plugin::Plugins;
use tokio::sync::watch;

use crate::background::{Background, blocking};
use crate::config::EngineConfig;
use crate::container::confinement::selinux;
use crate::container::{
    ContainerRun, Containers, Creation, Files, Lifecycle, Networking, Step, StepEnd, StepOutput,
    Steps, Streams, Views,
};
use crate::error::Result;
use crate::events::Events;
use crate::filters::Filters;
use crate::interface::{
    ArchivePutOptions, AttachOptions, AttachedStreams, BoxStream, CommitOptions, ContainerStatus,
    CreateContainer, CreatedContainer, ListOptions, LogOptions, Logs, Reader, RemoveOptions,
    SwarmInfo, WaitCondition,
};
use crate::metrics::Metrics;
use crate::network::Networks;
use crate::node;
use crate::plugin::ManagedPlugins;
use crate::settings::Settings;
use crate::volume::Volumes;

/// One host's containers, images, volumes and networks. Clones are the same engine.
#[derive(Clone)]
pub struct Engine {
    creation: Arc<Creation>,
    lifecycle: Arc<Lifecycle>,
    managed_plugins: ManagedPlugins,
    streams: Arc<Streams>,
    files: Arc<Files>,
    views: Arc<Views>,
    steps: Arc<Steps>,
    networking: Arc<Networking>,
    containers: Arc<Containers>,
    images: Images,
    volumes: Volumes,
    networks: Networks,
    events: Events,
    plugins: Plugins,
    metrics: Arc<Metrics>,
    /// As the daemon was started.
    config: Arc<EngineConfig>,
    settings: Arc<Settings>,
    background: Arc<Background>,
}

impl std::fmt::Debug for Engine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Engine")
            .field("config", &self.config)
            .finish_non_exhaustive()
    }
}

impl Engine {
    /// Reads what is on disk and takes over the containers that still run. Containers whose restart policy says so
    /// are started in the background. Fails if another daemon uses the directories.
    pub async fn open(config: EngineConfig) -> Result<Self> {
        if config.selinux {
            selinux::warn_without_contexts();
        }
        let engine = open::open(config).await?;
        if engine.config.stop_containers {
            // The daemon before this one had no time for it.
            engine.lifecycle.stop_all().await;
        }
        engine.lifecycle.start_by_policy();
        Ok(engine)
    }

    /// Stops background work; containers keep running unless `stop_containers`.
    pub async fn shutdown(&self, stop_containers: bool) {
        if stop_containers {
            // They may need their plugins until they have ended.
            self.lifecycle.stop_all().await;
            self.managed_plugins.stop_all().await;
        }
        self.lifecycle.shutdown(stop_containers).await;
    }

    /// Stops all containers, and removes skep's kernel state: networks, rules, mounts, cgroups. What
    /// is on disk stays, and the next daemon resumes from it.
    pub async fn tear_down(config: EngineConfig) -> Result<()> {
        let engine = open::open(config).await?;
        engine.shutdown(true).await;
        let volumes = engine.volumes.clone();
        blocking(move || volumes.unmount_unused()).await?;
        let networks = &engine.networks;
        networks.kernel("remove all networks", Net::destroy).await
    }

    /// The total time allowed for stopping the running containers: the daemon's setting, or longer if a
    /// container has a longer stop timeout.
    #[must_use]
    pub fn time_to_stop(&self) -> Duration {
        self.lifecycle.time_to_stop()
    }

    #[must_use]
    pub fn config(&self) -> &EngineConfig {
        &self.config
    }

    /// Takes over the settings that may change while the daemon runs.
    pub fn reload(&self, config: &EngineConfig) {
        self.images.set_registry_config(config.registries.clone());
        self.settings.reload(config);
    }

    #[must_use]
    pub fn images(&self) -> &Images {
        &self.images
    }

    #[must_use]
    pub fn volumes(&self) -> &Volumes {
        &self.volumes
    }

    #[must_use]
    pub fn networks(&self) -> &Networks {
        &self.networks
    }

    /// Events of this host; the daemon publishes swarm events here too.
    #[must_use]
    pub fn events(&self) -> &Events {
        &self.events
    }

    /// What was counted since the engine was opened.
    #[must_use]
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// Tells the engine that its host is, or no longer is, a member of a swarm.
    pub async fn set_swarm(&self, swarm: Option<SwarmInfo>) -> Result<()> {
        self.networks.set_swarm(swarm).await
    }

    /// This host as a swarm node: host name, platform, resources, engine version, labels, plugins.
    #[must_use]
    pub fn describe(&self) -> swarmkit::NodeDescription {
        let (labels, plugins) = (self.networks.node_labels(), self.plugins.clone());
        // What is new is in the next description.
        self.background.spawn(async move { plugins.survey().await });
        node::describe(&self.settings.current(), labels, &self.plugins)
    }

    /// The part of [`Engine::describe`] that does not query the network. It is enough for a task's container.
    #[must_use]
    pub fn describe_host(&self) -> swarmkit::NodeDescription {
        node::describe(&self.settings.current(), Vec::new(), &self.plugins)
    }
    pub async fn create_container(&self, request: CreateContainer) -> Result<CreatedContainer> {
        self.creation.create(request).await
    }

    /// Starts a container.
    pub async fn start(&self, reference: &str) -> Result<()> {
        self.lifecycle.start(reference).await
    }

    /// Stops a container: `signal` or its own, and SIGKILL after `timeout` seconds or its own.
    pub async fn stop(
        &self,
        reference: &str,
        signal: Option<&str>,
        timeout: Option<i64>,
    ) -> Result<()> {
        self.lifecycle.stop(reference, signal, timeout).await
    }

    /// Stops a container if it runs, and starts it.
    pub async fn restart(
        &self,
        reference: &str,
        signal: Option<&str>,
        timeout: Option<i64>,
    ) -> Result<()> {
        self.lifecycle.restart(reference, signal, timeout).await
    }

    /// Sends a signal to a container.
    pub async fn kill(&self, reference: &str, signal: &str) -> Result<()> {
        self.lifecycle.kill(reference, signal).await
    }

    /// Where a running container's cgroups are, for a process that pauses it briefly.
    pub async fn cgroup_of(&self, reference: &str) -> Result<skep_runtime::cgroup::CgroupPaths> {
        self.lifecycle.cgroup_of(reference).await
    }

    /// Freezes all processes of a container.
    pub async fn pause(&self, reference: &str) -> Result<()> {
        self.lifecycle.pause(reference).await
    }

    /// Thaws the processes of a frozen container.
    pub async fn unpause(&self, reference: &str) -> Result<()> {
        self.lifecycle.unpause(reference).await
    }

    /// Waits for the end or the removal of a container. The waiter is in place when this returns, so a start after it cannot be missed.
    pub fn wait(
        &self,
        reference: &str,
        condition: WaitCondition,
    ) -> Result<BoxFuture<'static, WaitResponse>> {
        self.lifecycle.wait(reference, condition)
    }

    /// Changes limits and the restart policy, live when it runs.
    pub async fn update(&self, reference: &str, request: &UpdateConfig) -> Result<UpdateResponse> {
        self.lifecycle.update(reference, request).await
    }

    /// Gives a container another name.
    pub async fn rename(&self, reference: &str, wanted: &str) -> Result<()> {
        self.lifecycle.rename(reference, wanted).await
    }

    /// Removes a container.
    pub async fn remove(&self, reference: &str, options: RemoveOptions) -> Result<()> {
        self.lifecycle.remove(reference, options).await
    }

    /// Removes stopped containers.
    pub async fn prune(&self, filters: &Filters) -> Result<PruneResponse> {
        self.lifecycle.prune(filters).await
    }

    /// Attaches to a running container, or to one that is about to be started.
    pub async fn attach(
        &self,
        reference: &str,
        options: &AttachOptions,
    ) -> Result<AttachedStreams> {
        self.streams.attach(reference, options).await
    }

    /// Sets the size of a container's tty.
    pub async fn resize(&self, reference: &str, height: u16, width: u16) -> Result<()> {
        self.streams.resize(reference, height, width).await
    }

    /// Reads the log of a container.
    pub async fn logs(&self, reference: &str, options: &LogOptions) -> Result<Logs> {
        self.streams.logs(reference, options).await
    }

    /// Describes what is at `path` of a container.
    pub async fn archive_stat(&self, reference: &str, path: &str) -> Result<PathStat> {
        self.files.archive_stat(reference, path).await
    }

    /// Lists the folder at `path` of a container.
    pub async fn files(&self, reference: &str, path: &str) -> Result<Vec<PathStat>> {
        self.files.list(reference, path).await
    }

    /// Returns what is at `path` of a container, as a tar stream.
    pub async fn archive_get(&self, reference: &str, path: &str) -> Result<(PathStat, Reader)> {
        self.files.archive_get(reference, path).await
    }

    /// Unpacks a tar stream (plain, gzip or zstd) in the directory at `path` of a container.
    pub async fn archive_put(
        &self,
        reference: &str,
        path: &str,
        options: ArchivePutOptions,
        body: Reader,
    ) -> Result<()> {
        self.files.archive_put(reference, path, options, body).await
    }

    /// Returns the root file system of a container as a tar stream.
    pub async fn export(&self, reference: &str) -> Result<Reader> {
        self.files.export(reference).await
    }

    /// Lists the paths of a container that differ from its image.
    pub async fn changes(&self, reference: &str) -> Result<Vec<Change>> {
        self.files.changes(reference).await
    }

    /// Makes an image of a container; returns its id.
    pub async fn commit(&self, reference: &str, options: CommitOptions) -> Result<String> {
        self.files.commit(reference, options).await
    }

    /// Moves the writable layer of an exited container into the new directory `into`, in overlayfs format. The
    /// container loses the layer, unless it is to be kept.
    pub async fn take_layer(&self, reference: &str, into: PathBuf, is_kept: bool) -> Result<()> {
        self.files.take_layer(reference, into, is_kept).await
    }

    /// Lists containers, newest first.
    pub async fn list(&self, options: &ListOptions) -> Result<Vec<api::ContainerSummary>> {
        self.views.list(options).await
    }

    /// Tells everything about a container.
    pub async fn inspect(&self, reference: &str, size: bool) -> Result<api::ContainerInspect> {
        self.views.inspect(reference, size).await
    }

    /// Describes the last run of a container.
    pub fn run_of(&self, reference: &str) -> Result<ContainerRun> {
        self.views.run_of(reference)
    }

    /// The ports that a container exposes, such as `80/tcp`.
    pub fn exposed_ports(&self, reference: &str) -> Result<Vec<String>> {
        self.views.exposed_ports(reference)
    }

    /// Resource use: once, or every second; `one_shot` skips the first sample's predecessor.
    pub async fn stats(
        &self,
        reference: &str,
        stream: bool,
        one_shot: bool,
    ) -> Result<BoxStream<Stats>> {
        self.views.stats(reference, stream, one_shot).await
    }

    /// Processes of a container in `ps`'s columns; `ps_args` empty is `-ef`.
    pub async fn top(&self, reference: &str, ps_args: &str) -> Result<TopResponse> {
        self.views.top(reference, ps_args).await
    }

    /// Runs a step of a build. When the future is dropped, the step ends, and what it held is dropped once
    /// nothing of it is left.
    pub async fn run_step(&self, step: Step, output: StepOutput) -> Result<StepEnd> {
        self.steps.run_step(step, output).await
    }

    /// Marks the container of a task that is over, so that nothing starts it again, not even a pending restart.
    pub fn retire(&self, reference: &str) {
        if let Ok(container) = self.containers.find(reference) {
            container.live().retired = true;
        }
    }

    /// Gives a task's container its secrets and configs again, which a restart of the daemon loses.
    pub fn set_files(&self, reference: &str, files: Vec<crate::InMemoryFile>) -> Result<()> {
        self.containers.find(reference)?.live().files = files;
        Ok(())
    }

    /// The secrets and configs of a task's container.
    pub fn files_of(&self, reference: &str) -> Result<Vec<crate::InMemoryFile>> {
        Ok(self.containers.find(reference)?.live().files.clone())
    }

    /// The id of the container that a link leads to, by the link's name: `web/db`.
    pub fn container_of_link(&self, name: &str) -> Result<String> {
        Ok(self.networking.find_link(name)?.id.clone())
    }

    /// Follows one container's state; ends after `Phase::Removed`.
    pub fn watch_container(&self, reference: &str) -> Result<watch::Receiver<ContainerStatus>> {
        Ok(self.containers.find(reference)?.watch())
    }
}
