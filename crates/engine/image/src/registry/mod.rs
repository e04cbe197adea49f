//! Clients for registries.
//!
//! A [`RegistryRoute`] tries the addresses of a repository in turn: mirrors, then the registry itself. At each
//! address it opens a [`Session`], which authenticates and sends all requests. A refused request
//! returns a `Refusal`.

mod authorities;
mod challenge;
mod credentials;
mod documents;
mod error_texts;
mod file_upload;
mod insecure;
mod login;
mod lookups;
mod node_session;
mod proxies;
mod refusal;
mod retry_budget;
mod route;
mod search;
mod session;
mod swarm_member;
mod token;
mod trust;
mod upload;
mod web;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use oci_spec::image::ImageIndex;
use skep_objects::reference::{DEFAULT_DOMAIN, Reference};
use tokio::sync::Semaphore;

use super::ImageError;
use super::manifest::{FetchedManifest, ParsedManifest, parse};

pub use credentials::RegistryAuth;
pub(super) use documents::Layer;
pub(super) use file_upload::{FileContent, FileUpload};
pub use node_session::{Neighbour, PROOF_HEADER};
pub(super) use node_session::{NodeSession, proof_of};
pub use proxies::Proxies;
pub(super) use retry_budget::RetryBudget;
pub(super) use route::RegistryRoute;
pub use search::SearchResult;
pub(super) use session::Session;
pub use swarm_member::{SwarmIdentity, SwarmMember};
pub(super) use upload::BlobOrigin;
pub(super) use web::{WebClient, next_part, next_part_within};

/// Docker Hub's host.
const HUB: &str = "registry-1.docker.io";

/// What the daemon configuration says of registries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegistryConfig {
    /// `host[:port]` or a subnet: certificates are not checked, and plain http will do.
    pub insecure: Vec<String>,
    /// Base URLs that are asked before Docker Hub.
    pub mirrors: Vec<String>,
    /// The same of other registries, by `host[:port]`.
    pub other_mirrors: BTreeMap<String, Vec<String>>,
    /// A folder for each registry with its certificates: `certs.d`.
    pub certificates: PathBuf,
    /// The proxies used to reach registries.
    pub proxies: Proxies,
    /// Layers that are brought at a time, by all pulls together.
    pub concurrent_downloads: usize,
    /// Layers that are sent at a time, by all pushes together.
    pub concurrent_uploads: usize,
    /// How often a layer is asked for, or sent, when faults come in between.
    pub download_attempts: usize,
    /// What this host has of its swarm, for registries of other hosts of it.
    pub swarm: SwarmMember,
}

impl Default for RegistryConfig {
    /// Docker's.
    fn default() -> Self {
        Self {
            insecure: Vec::new(),
            mirrors: Vec::new(),
            other_mirrors: BTreeMap::new(),
            certificates: PathBuf::from("/etc/docker/certs.d"),
            proxies: Proxies::default(),
            concurrent_downloads: 3,
            concurrent_uploads: 5,
            download_attempts: 5,
            swarm: SwarmMember::default(),
        }
    }
}

impl RegistryConfig {
    /// The mirrors of a registry, in the order in which they are asked.
    fn mirrors_of(&self, domain: &str) -> &[String] {
        match domain {
            DEFAULT_DOMAIN => &self.mirrors,
            other => self.other_mirrors.get(other).map_or(&[], Vec::as_slice),
        }
    }
}

/// What `/distribution/{name}/json` tells.
#[derive(Debug, Clone)]
pub struct Distribution {
    /// Digest of what the reference leads to: an index or a manifest.
    pub digest: String,
    pub media_type: String,
    pub size_bytes: u64,
    /// `(architecture, os, variant)` of the images in it.
    pub platforms: Vec<(String, String, String)>,
}

/// How registries are to be spoken to, and by how many transfers at a time.
pub(super) struct Registry {
    config: Mutex<Arc<RegistryConfig>>,
    downloads: Mutex<Arc<Semaphore>>,
    uploads: Mutex<Arc<Semaphore>>,
    lookups: lookups::Lookups,
}

impl Registry {
    pub fn new(config: RegistryConfig) -> Self {
        let turns = |count| Mutex::new(Arc::new(Semaphore::new(count)));
        Self {
            downloads: turns(config.concurrent_downloads),
            uploads: turns(config.concurrent_uploads),
            config: Mutex::new(Arc::new(config)),
            lookups: lookups::Lookups::default(),
        }
    }

    /// Takes over other settings. Transfers under way end by the limits they began with.
    pub fn set_config(&self, config: RegistryConfig) {
        let old = self.config();
        let config = RegistryConfig {
            // Files of settings do not have it.
            swarm: config.swarm.clone().or(&old.swarm),
            ..config
        };
        let renew = |turns: &Mutex<Arc<Semaphore>>, old: usize, new: usize| {
            if old != new {
                *locked(turns) = Arc::new(Semaphore::new(new));
            }
        };
        renew(
            &self.downloads,
            old.concurrent_downloads,
            config.concurrent_downloads,
        );
        renew(
            &self.uploads,
            old.concurrent_uploads,
            config.concurrent_uploads,
        );
        *locked(&self.config) = Arc::new(config);
    }

    /// Limits concurrent layer downloads.
    pub fn downloads(&self) -> Arc<Semaphore> {
        locked(&self.downloads).clone()
    }

    /// Limits concurrent layer uploads.
    pub fn uploads(&self) -> Arc<Semaphore> {
        locked(&self.uploads).clone()
    }

    /// The attempts that a transfer has.
    pub fn retry_budget(&self) -> RetryBudget {
        RetryBudget::new(self.config().download_attempts)
    }

    pub fn config(&self) -> Arc<RegistryConfig> {
        locked(&self.config).clone()
    }

    /// Fetches the manifest or index that the reference names, from the first place that has it.
    async fn fetch(
        &self,
        reference: &Reference,
        auth: &RegistryAuth,
    ) -> Result<(Session, FetchedManifest), ImageError> {
        let route = RegistryRoute::to_pull(self.config(), reference, auth).await;
        fetch_from(route).await
    }

    /// The tags of a repository, from the first place that tells them.
    pub async fn tags(
        &self,
        reference: &Reference,
        auth: &RegistryAuth,
    ) -> Result<Vec<String>, ImageError> {
        let mut route = RegistryRoute::to_pull(self.config(), reference, auth).await;
        loop {
            match route.next().await?.tags().await {
                Ok(tags) => return Ok(tags),
                Err(error) => route.leave(error)?,
            }
        }
    }
}

/// Fetches what a route's reference leads to, from the first place that has it.
pub(super) async fn fetch_from(
    mut route: RegistryRoute,
) -> Result<(Session, FetchedManifest), ImageError> {
    loop {
        let session = route.next().await?;
        match session.top().await {
            Ok(fetched) => return Ok((session, fetched)),
            Err(error) => route.leave(error)?,
        }
    }
}

/// `(architecture, os, variant)` of each image in an index.
pub(super) fn platforms_of(index: &ImageIndex) -> impl Iterator<Item = (String, String, String)> {
    let entries = index.manifests().iter();
    let platforms = entries.filter_map(|entry| entry.platform().as_ref());
    platforms.map(|platform| {
        (
            platform.architecture().to_string(),
            platform.os().to_string(),
            platform.variant().clone().unwrap_or_default(),
        )
    })
}

fn locked<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    // Nothing is left half changed by a panic.
    mutex
        .lock()
        .unwrap_or_else(|poisoned| poisoned.into_inner())
}

impl super::Images {
    /// What a reference leads to in its registry, without pulling it.
    pub async fn distribution(
        &self,
        reference: &Reference,
        auth: &RegistryAuth,
    ) -> Result<Distribution, ImageError> {
        let reference = reference.clone().or_latest();
        let (session, fetched) = self.0.registry.fetch(&reference, auth).await?;
        let platforms = match parse(&fetched)? {
            ParsedManifest::Index(index) => platforms_of(&index).collect(),
            ParsedManifest::Manifest(manifest) => {
                let config = session
                    .document(manifest.config().digest().as_ref())
                    .await?;
                let config = super::ImageConfig::decode(&config)?;
                vec![(config.architecture, config.os, config.variant)]
            }
        };
        Ok(Distribution {
            size_bytes: fetched.content.len() as u64,
            digest: fetched.digest,
            media_type: fetched.media_type,
            platforms,
        })
    }
}
