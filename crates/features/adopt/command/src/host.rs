//! [`Host`]: the data roots and API clients of both engines.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use serde_json::Value;
use skep_client::{Client, Endpoint, full};
use skep_image::archive::OwnerMap;
use skep_objects::service_image::REGISTRY_ONLY;
use tokio::runtime::Handle;

use crate::error::{AdoptError, Result};
use crate::json::{each, text};

const REGISTRY_TIMEOUT: Duration = Duration::from_secs(5);

/// The host being migrated, as its parts see it.
#[derive(Debug)]
pub struct Host {
    /// dockerd's data root. With `userns-remap` it is the folder below it that has the ids' name.
    pub docker: PathBuf,
    /// containerd's root, if dockerd keeps images there.
    pub containerd: Option<PathBuf>,
    /// skep's data root.
    pub skep: PathBuf,
    /// What `docker info` said before the migration.
    pub info: Value,
    /// With `userns-remap`, the host's ids that dockerd's containers have.
    pub owners: Option<OwnerMap>,
    /// Answers while dockerd runs.
    pub dockerd: Api,
}

impl Host {
    /// dockerd's major version.
    pub(crate) fn release(&self) -> u32 {
        let major = text(&self.info, "ServerVersion").split('.').next();
        major.and_then(|it| it.parse().ok()).unwrap_or(0)
    }

    /// A folder on skep's file system for files that a later step puts in place. It is empty when a migration or
    /// rollback begins, and removed at its end.
    pub fn staging(&self) -> PathBuf {
        self.adoption().join("staging")
    }

    /// The same on Docker's file system, for a rollback. It also holds what is to be removed, until the rollback ends.
    pub(crate) fn docker_staging(&self) -> PathBuf {
        self.docker.join("skep-adopt")
    }

    /// Where copies are made of what cannot be renamed.
    pub(crate) fn copies(&self) -> PathBuf {
        self.adoption().join("copies")
    }

    /// What the migration itself keeps, until `--finish` or the end of `--undo`.
    pub(crate) fn adoption(&self) -> PathBuf {
        adoption(&self.skep)
    }
}

/// The migration's own directory below skep's data root.
pub(crate) fn adoption(skep: &Path) -> PathBuf {
    skep.join("adopt")
}

/// Requests to an engine, from the thread that does the migration.
#[derive(Debug)]
pub struct Api {
    client: Client,
    runtime: Handle,
    /// Each is waited for only once.
    silent_registries: Mutex<BTreeSet<String>>,
}

impl Api {
    pub fn new(client: Client, runtime: Handle) -> Self {
        Self {
            client,
            runtime,
            silent_registries: Mutex::default(),
        }
    }

    /// The client itself, for streams: [`Api::wait`] for what it returns.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// The socket by which a daemon of this host is reached.
    pub(crate) fn socket(&self) -> Result<PathBuf> {
        match self.client.endpoint() {
            Ok(Endpoint::Unix(path)) => Ok(path.clone()),
            _ => Err(AdoptError::Refused(
                "skep adopt must run on the host to be migrated: use a local Unix socket"
                    .to_owned(),
            )),
        }
    }

    /// Why the image's registry does not confirm that it has it, if it does not.
    pub(crate) fn registry_error(&self, image: &str) -> Option<String> {
        let registry = image.split('/').next().unwrap_or_default();
        let mut silent = self
            .silent_registries
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if !silent.contains(registry) {
            let path = format!("/distribution/{image}/json");
            let request = self
                .client
                .send(http::Method::GET, &path, &[REGISTRY_ONLY], full(""));
            if let Ok(answer) =
                self.wait(async { tokio::time::timeout(REGISTRY_TIMEOUT, request).await })
            {
                return Some(
                    answer
                        .err()?
                        .message
                        .lines()
                        .next()
                        .unwrap_or_default()
                        .to_owned(),
                );
            }
            silent.insert(registry.to_owned());
        }
        Some("its registry does not answer".to_owned())
    }

    pub fn wait<T>(&self, answer: impl Future<Output = T>) -> T {
        self.runtime.block_on(answer)
    }

    pub fn get(&self, path: &str) -> Result<Value> {
        self.wait(self.client.get(path)).map_err(refused(path))
    }

    /// `None` only if the engine says that it does not exist.
    pub fn find(&self, path: &str) -> Result<Option<Value>> {
        match self.wait(self.client.get(path)) {
            Err(error) if error.is_not_found() => Ok(None),
            answer => answer.map(Some).map_err(refused(path)),
        }
    }

    /// Inspects all containers, also stopped ones and those of tasks.
    pub fn containers(&self) -> Result<Vec<Value>> {
        let listed = self.get("/containers/json?all=1")?;
        let found =
            each(&listed).map(|it| self.find(&format!("/containers/{}/json", text(it, "Id"))));
        found.filter_map(Result::transpose).collect()
    }

    pub fn delete(&self, path: &str) -> Result<()> {
        self.wait(self.client.delete(path))
            .map(drop)
            .map_err(refused(path))
    }

    pub fn post(&self, path: &str, body: &Value) -> Result<Value> {
        self.wait(self.client.post(path, body))
            .map_err(refused(path))
    }
}

fn refused(path: &str) -> impl FnOnce(skep_client::CliError) -> AdoptError {
    let request = path.to_owned();
    move |error| AdoptError::Api {
        request,
        why: error.message,
    }
}
