//! Where a container's cgroups are, in the hierarchies of both versions.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CgroupPaths {
    /// Version 1: controller (or `name=systemd`) to directory.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub v1: BTreeMap<String, PathBuf>,
    /// The directory in the version 2 tree; on a hybrid host it has few controllers or none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unified: Option<PathBuf>,
}

impl CgroupPaths {
    /// Each directory once; controllers mounted together share one.
    pub(super) fn directories(&self) -> BTreeSet<&Path> {
        self.v1
            .values()
            .chain(&self.unified)
            .map(PathBuf::as_path)
            .collect()
    }

    /// The version 1 directory of a controller.
    pub(super) fn controller(&self, name: &str) -> Option<&Path> {
        self.v1.get(name).map(PathBuf::as_path)
    }

    /// The unified hierarchy holds the controllers.
    pub(super) fn is_v2(&self) -> bool {
        self.unified.is_some() && self.v1.keys().all(|name| name.starts_with("name="))
    }

    /// The version 2 directory, if that is where the controllers are.
    pub(super) fn v2(&self) -> Option<&Path> {
        self.unified.as_deref().filter(|_| self.is_v2())
    }
}
