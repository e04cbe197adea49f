//! Remote caches: images whose configuration maps their layers to build steps.
//!
//! `--cache-to type=inline` puts that into the built image itself; `type=registry` pushes an image of nothing but
//! layers, and `type=local` puts that into a folder of the client's.

mod folder;

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use skep_engine::Engine;
use skep_image::{Progress, PullOptions};
use skep_objects::reference::Reference;

use crate::BuildError;
use crate::cache::{Cache, Record, Snapshot};
use crate::client::BuildClient;
use crate::exec::blocking;
use crate::notes::Notes;
use crate::report::Reporter;
use crate::request::CacheLocation;
pub(crate) use folder::CacheFolder;

/// The field of the configuration: an entry for each layer, null for those of a base image.
pub(crate) const CONFIG_FIELD: &str = "skep.cache.v1";

/// The step that a layer is of.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CachedLayer {
    key: String,
    description: String,
    created: u64,
}

impl CachedLayer {
    pub fn of(snapshot: &Snapshot) -> Self {
        let record = snapshot.record();
        Self {
            key: record.key,
            description: record.description,
            created: record.created,
        }
    }
}

/// Options of caches. Those that are not read here ask for what is done anyway.
const KNOWN_OPTIONS: [&str; 15] = [
    "compression",
    "compression-level",
    "dest",
    "digest",
    "force-compression",
    "ignore-error",
    "image-manifest",
    "mode",
    "name",
    "oci-mediatypes",
    "ref",
    "registry.insecure",
    "src",
    "tag",
    "tar",
];

pub(crate) enum RemoteCache {
    /// An image in a registry.
    Registry(Reference),
    /// A folder of the client's, by its session's name for it.
    Folder(String),
}

impl RemoteCache {
    /// Those that can be used; `folder` is the attribute that names a folder: `src` or `dest`. One of another
    /// kind is left out with a note: the build works without it.
    ///
    /// # Errors
    /// One does not say where it is.
    pub fn all(
        locations: &[CacheLocation],
        folder: &str,
        notes: &mut Notes,
    ) -> Result<Vec<(CacheLocation, Self)>, BuildError> {
        let mut caches = Vec::new();
        for location in locations {
            match location.kind.as_str() {
                // It is in the image.
                "inline" => {}
                "registry" | "local" => {
                    let given = location.attributes.keys();
                    let unknown = given.filter(|key| !KNOWN_OPTIONS.contains(&key.as_str()));
                    unknown.for_each(|key| notes.unknown("cache option", key));
                    caches.push((location.clone(), Self::of(location, folder)?));
                }
                other => notes.add(format!(
                    "a cache of type {other:?} is not supported and is ignored"
                )),
            }
        }
        Ok(caches)
    }

    fn of(location: &CacheLocation, folder: &str) -> Result<Self, BuildError> {
        let given = |key: &str| location.attributes.get(key).map_or("", String::as_str);
        match location.kind.as_str() {
            "registry" => {
                let name = given("ref");
                let reference = Reference::parse(name).map(Reference::or_latest);
                let reference =
                    reference.map_err(|why| BuildError::Invalid(format!("ref {name:?}: {why}")));
                reference.map(Self::Registry)
            }
            _ => match given(folder) {
                "" => Err(BuildError::Invalid(format!(
                    "local cache requires {folder}"
                ))),
                dir => Ok(Self::Folder(format!("local:{dir}"))),
            },
        }
    }
}

impl fmt::Display for RemoteCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Registry(reference) => write!(f, "{reference}"),
            Self::Folder(store) => f.write_str(store),
        }
    }
}

pub(crate) struct CacheReader<'a> {
    pub engine: &'a Engine,
    pub cache: &'a Arc<Cache>,
    pub client: &'a Arc<dyn BuildClient>,
    pub reporter: &'a Reporter,
}

impl CacheReader<'_> {
    /// Imports the steps of a cache. If a cache is unreadable, the build continues without it.
    pub async fn read(&self, location: &CacheLocation, remote: &RemoteCache) {
        let title = format!("importing cache manifest from {remote}");
        let report = self.reporter.internal("cache import", &title);
        let read = async {
            match remote {
                RemoteCache::Registry(reference) => self.pull(reference).await,
                RemoteCache::Folder(store) => {
                    let digest = location.attributes.get("digest");
                    self.load(store, digest.map_or("", String::as_str)).await
                }
            }
        };
        let read = read.await;
        if let Err(error) = report.finish(read) {
            tracing::debug!(%error, "importing the remote build cache failed");
        }
    }

    async fn pull(&self, reference: &Reference) -> Result<(), BuildError> {
        let images = self.engine.images();
        let was_here = images.resolve(&reference.to_string()).is_ok();
        let auth = self.client.credentials(reference.domain()).await;
        let options = PullOptions {
            platform: None,
            auth: auth.map_err(BuildError::client("failed to fetch credentials"))?,
            gc_state: None,
        };
        let pulled = images.pull(reference, &options, &Progress::none()).await?;
        let adopted = self.adopt(pulled.id).await;
        if !was_here {
            images.remove(&reference.familiar(), false)?;
        }
        adopted
    }

    async fn load(&self, store: &str, digest: &str) -> Result<(), BuildError> {
        let images = self.engine.images();
        let archive = CacheFolder {
            client: self.client.clone(),
            store: store.to_owned(),
        };
        let archive = archive.read(digest).await?;
        let was_here = images.by_id(&archive.id).is_ok();
        let (into, id) = (images.clone(), archive.id);
        let load = move || {
            let progress = Progress::none();
            into.load(archive.stream, None, &progress, &progress)?;
            Ok(())
        };
        blocking(load).await?;
        let adopted = self.adopt(id.clone()).await;
        if !was_here {
            images.remove(&id, false)?;
        }
        adopted
    }

    /// Takes the layers of an image into the cache.
    async fn adopt(&self, id: String) -> Result<(), BuildError> {
        let (cache, store) = (self.cache.clone(), self.engine.images().clone());
        let adopt = move || {
            let config = store.config_document(&id)?;
            let config: Value = serde_json::from_slice(&config).unwrap_or_default();
            let steps = config.get(CONFIG_FIELD).cloned().unwrap_or_default();
            let steps: Vec<Option<CachedLayer>> = serde_json::from_value(steps).unwrap_or_default();
            for (layer, step) in store.by_id(&id)?.record.layers.iter().zip(steps) {
                let Some(step) = step else { continue };
                let record = Record {
                    created: step.created,
                    ..Record::new(&step.key, &step.description, "")
                };
                cache.adopt(record, &layer.diff_id)?;
            }
            Ok(())
        };
        blocking(adopt).await
    }
}
