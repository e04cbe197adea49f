//! The services of its stack whose namespaces and volumes a container uses: `network_mode: service:x`, and the like.

use serde::{Deserialize, Serialize};

use crate::JOINS_LABEL;
use crate::swarmkit::ContainerSpec;

/// The value of [`JOINS_LABEL`], as JSON. It has the full names of services.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct JoinedServices {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub network: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ipc: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pid: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<VolumesFrom>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct VolumesFrom {
    pub service: String,
    pub is_read_only: bool,
}

impl JoinedServices {
    /// Empty without a valid label.
    #[must_use]
    pub fn of(spec: &ContainerSpec) -> Self {
        let label = spec.labels.get(JOINS_LABEL);
        let joined = label.and_then(|json| serde_json::from_str(json).ok());
        joined.unwrap_or_default()
    }

    /// The services whose containers have to run for as long as this one.
    pub fn namespaces(&self) -> impl Iterator<Item = &String> {
        self.network.iter().chain(&self.ipc).chain(&self.pid)
    }

    pub fn all(&self) -> impl Iterator<Item = &String> {
        let volumes = self.volumes.iter().map(|from| &from.service);
        self.namespaces().chain(volumes)
    }
}
