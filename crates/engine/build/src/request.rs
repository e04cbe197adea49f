//! What is to be built.

use std::collections::BTreeMap;

/// A build, as any client asks for it.
#[derive(Debug, Clone, Default)]
pub struct BuildRequest {
    /// Attributes of BuildKit's front end `dockerfile.v0`, by its names: `filename`, `target`, `platform`,
    /// `build-arg:NAME`, `label:NAME`, `context`, `context:NAME`, `no-cache`, `add-hosts`, …
    pub attributes: BTreeMap<String, String>,
    pub exports: Vec<Export>,
    /// Caches that are read.
    pub cache_imports: Vec<CacheLocation>,
    /// Caches that are written.
    pub cache_exports: Vec<CacheLocation>,
    /// What steps may ask for: `network.host`, `security.insecure`.
    pub entitlements: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Export {
    /// `image` (also called `moby`), `docker`, `oci`, `local` or `tar`.
    pub kind: String,
    /// `name`, `push`, `dest`, … by BuildKit's names.
    pub attributes: BTreeMap<String, String>,
}

/// A cache outside of this host's own.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CacheLocation {
    /// `registry`, `local` or `inline`.
    pub kind: String,
    /// `ref`, `src`, `dest`, `mode`, … by BuildKit's names.
    pub attributes: BTreeMap<String, String>,
}

/// What clients ask of a Dockerfile without building it, by `requestid`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Subrequest {
    Lint,
    /// What can the build be given?
    Outline,
    Targets,
    Describe,
}

impl Subrequest {
    pub fn parse(name: &str) -> Option<Self> {
        match name {
            "frontend.lint" => Some(Self::Lint),
            "frontend.outline" => Some(Self::Outline),
            "frontend.targets" => Some(Self::Targets),
            "frontend.subrequests.describe" => Some(Self::Describe),
            _ => None,
        }
    }

    /// Whether more than the Dockerfile's text must be known.
    pub fn needs_plan(self) -> bool {
        matches!(self, Self::Lint | Self::Outline)
    }
}
