//! Keeps Docker's paths of volumes and container logs leading to skep's, on a host where skep has replaced Docker.

use std::path::Path;

use skep_adopt::DockerPaths;
use skep_adopt::error::Result;
use skep_async::spawn_blocking;
use skep_engine::EngineConfig;
use skep_supervisor::{ServiceError, supervise};
use tokio_util::sync::CancellationToken;

use crate::http::Api;

/// The package `skep-docker` sets it to Docker's data root.
const VARIABLE: &str = "SKEP_DOCKER_ROOT";

/// Creates the links before any container starts, and sets the engine's aliases. [`spawn`] reports a failure.
pub fn prepare(config: &mut EngineConfig) -> Result<Vec<DockerPaths>> {
    let packaged = std::env::var_os(VARIABLE).filter(|it| Path::new(it).is_absolute());
    let packaged = packaged.map(|it| DockerPaths::new(Path::new(&it), &config.data_root));
    let mut all: Vec<_> = DockerPaths::adopted(&config.data_root)?
        .into_iter()
        .chain(packaged)
        .collect();
    all.dedup();
    for paths in &all {
        let _ = paths.update_all().and_then(|()| paths.mount_for_backups());
        config
            .bind_aliases
            .extend(paths.aliases().unwrap_or_default());
    }
    Ok(all)
}

pub fn spawn(all: Vec<DockerPaths>, api: &Api, stop: &CancellationToken) {
    for paths in all {
        let (engine, stop) = (api.engine.clone(), stop.clone());
        let status = api.facts.supervisor.register("links at Docker's paths");
        skep_async::spawn(stop.clone().run_until_cancelled_owned(async move {
            supervise(&status, &stop, || follow(&paths, &engine, &status)).await;
        }));
    }
}

/// Fails if events were missed. The next run updates all links.
async fn follow(
    paths: &DockerPaths,
    engine: &skep_engine::Engine,
    status: &skep_supervisor::StatusHandle,
) -> Result<(), ServiceError> {
    let (_, mut events) = engine.events().subscribe();
    let all = paths.clone();
    spawn_blocking(move || all.update_all().and_then(|()| all.mount_for_backups())).await??;
    status.succeeded();
    loop {
        let event = events.recv().await?;
        let folder = match (event.kind.as_str(), event.action.as_str()) {
            ("volume", "create" | "mount" | "destroy") => "volumes",
            ("container", "create" | "start" | "destroy") => "containers",
            _ => continue,
        };
        let paths = paths.clone();
        spawn_blocking(move || paths.update(folder, event.actor.id.as_ref())).await??;
    }
}
