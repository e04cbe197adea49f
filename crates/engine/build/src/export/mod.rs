//! Results: into the image store, to a registry, to the client.

mod archive;
mod attest;
mod cache;
mod config;
mod files;
mod image;
mod options;

use std::collections::BTreeMap;

use crate::BuildError;
use crate::attestations::{AttestationOptions, Provenance};
use crate::exec::{Execution, Tree};
use crate::plan::{NodeId, PlannedImage};
pub(crate) use config::config;
pub(crate) use options::{Output, OutputKind};

/// What the client learns of the results, by BuildKit's names.
pub(crate) type Attributes = BTreeMap<String, String>;

/// What was built for one platform.
pub(crate) struct Target {
    pub image: PlannedImage,
    pub tree: Tree,
    /// The step of the scanner, and its results.
    pub scan: Option<(NodeId, Tree)>,
}

/// Delivers what was built.
pub(crate) struct Exporter<'a> {
    pub build: &'a Execution,
    pub targets: Vec<Target>,
    /// Whether the image records which step produced each layer.
    pub has_inline_cache: bool,
    pub provenance: Provenance,
    pub attestations: &'a AttestationOptions,
}

impl Exporter<'_> {
    /// Delivers one export; `number` names it to the client.
    pub async fn export(&self, number: usize, output: &Output) -> Result<Attributes, BuildError> {
        match output.kind {
            OutputKind::Image => self.store(output).await,
            OutputKind::DockerArchive | OutputKind::OciArchive => {
                self.archive(number, output).await
            }
            OutputKind::Folder => self.folder(number).await,
            OutputKind::Archive => self.tar(number).await,
            // Only the cache is wanted.
            OutputKind::Nothing => Ok(Attributes::new()),
        }
    }
}
