//! The four kinds of mount. The list in `docs/internals/local-data.md` is [`DataPolicy::kind`].

use std::fmt;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::storage::Storage;
use crate::labels::data::{parse_lost_after, parse_sources};
use crate::swarmkit::service_spec::Mode;
use crate::swarmkit::{Mount, ServiceSpec};
use crate::{DATA_LABEL, LOST_AFTER_LABEL};

/// Paths that every host has for itself.
const SYSTEM_PATHS: [&str; 12] = [
    "/dev",
    "/etc/hosts",
    "/etc/localtime",
    "/etc/resolv.conf",
    "/etc/timezone",
    "/lib/modules",
    "/proc",
    "/run",
    "/sys",
    "/var/lib/docker",
    "/var/log",
    "/var/run",
];

/// How a mount binds a task to a node, from the weakest to the strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum MountKind {
    #[serde(rename = "not local")]
    NotLocal,
    #[serde(rename = "preferred")]
    Preferred,
    #[serde(rename = "movable data")]
    Movable,
    #[serde(rename = "fixed data")]
    Fixed,
}

/// What a service's spec says about all of its mounts.
#[derive(Debug, Clone, Default)]
pub struct DataPolicy {
    /// None for a global service.
    pub replicas: Option<u64>,
    /// The service's own label. `never` is the longest duration.
    pub lost_after: Option<Duration>,
    /// The volumes and paths in `skep.data`, if that label is set.
    pub listed: Option<Vec<String>>,
}

/// What is known about one mount of one slot.
#[derive(Debug, Clone, Copy)]
pub struct MountFacts<'a> {
    /// A volume's name or a path, with its templates unexpanded.
    pub source: &'a str,
    pub storage: Storage,
    pub is_written: bool,
    /// `skep.data` has it.
    pub is_listed: bool,
    /// It has been the slot's data before. For a host path: the slot has written to it, and it is not on a shared file system.
    pub is_claimed: bool,
    /// It is a named volume that only one node has at a host path. Any other node would create an empty one.
    pub is_only_copy: bool,
}

impl MountKind {
    /// Whether a task runs only where this mount's files are.
    #[must_use]
    pub fn is_data(self) -> bool {
        matches!(self, Self::Movable | Self::Fixed)
    }
}

impl fmt::Display for MountKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotLocal => "not local",
            Self::Preferred => "preferred",
            Self::Movable => "movable data",
            Self::Fixed => "fixed data",
        })
    }
}

impl DataPolicy {
    #[must_use]
    pub fn of(spec: &ServiceSpec) -> Self {
        let label = |name| spec.annotations.as_ref()?.labels.get(name);
        Self {
            replicas: replicas(spec),
            lost_after: label(LOST_AFTER_LABEL).and_then(|value| parse_lost_after(value)),
            listed: label(DATA_LABEL).and_then(|value| parse_sources(value).ok()),
        }
    }

    /// Whether none of the service's mounts is local.
    #[must_use]
    pub fn is_exempt(&self) -> bool {
        self.replicas.is_none() || self.lost_after == Some(Duration::ZERO)
    }

    /// Whether one task of the service writes to the mount's source, and no other.
    #[must_use]
    pub fn is_only_writer(&self, mount: &Mount) -> bool {
        let is_own = |replicas| replicas <= 1 || mount.source.contains(".Task.Slot");
        !mount.readonly && self.replicas.is_some_and(is_own)
    }

    /// Whether a host path in this mount becomes data by a write. Labels have decided about the others.
    #[must_use]
    pub fn watches_writes(&self, mount: &Mount) -> bool {
        let is_decided =
            self.is_exempt() || self.lists_nothing() || self.lost_after == Some(Duration::MAX);
        self.is_only_writer(mount) && !is_decided
    }

    #[must_use]
    pub fn lists(&self, source: &str) -> bool {
        self.listed.iter().flatten().any(|listed| listed == source)
    }

    #[must_use]
    pub fn lists_nothing(&self) -> bool {
        self.listed.as_ref().is_some_and(Vec::is_empty)
    }

    #[must_use]
    pub fn kind(&self, mount: &MountFacts<'_>) -> MountKind {
        if self.is_exempt() || is_per_task_or_node(mount.source) {
            return MountKind::NotLocal;
        }
        let is_never = self.lost_after == Some(Duration::MAX);
        let is_data_volume = mount.is_listed
            || mount.is_claimed
            || is_never
            || mount.source.contains(".Task.Slot")
            || mount.is_written && self.replicas <= Some(1);
        match mount.storage {
            Storage::Replicated | Storage::Other => MountKind::NotLocal,
            Storage::HostPath if mount.is_listed => MountKind::Fixed,
            Storage::HostPath if !mount.is_written || is_system_path(mount.source) => {
                MountKind::NotLocal
            }
            Storage::HostPath if self.lists_nothing() => MountKind::Preferred,
            Storage::HostPath
                if is_never || mount.is_claimed || mount.is_only_copy && is_data_volume =>
            {
                MountKind::Fixed
            }
            Storage::HostPath => MountKind::Preferred,
            Storage::Volume if is_data_volume => MountKind::Movable,
            // Also a read-only one: on another node its task would find it empty.
            Storage::Volume => MountKind::Preferred,
        }
    }
}

/// None for global services, whose tasks never change their node.
#[must_use]
pub fn replicas(spec: &ServiceSpec) -> Option<u64> {
    match &spec.mode {
        Some(Mode::Replicated(service)) => Some(service.replicas),
        Some(Mode::ReplicatedJob(job)) => Some(job.total_completions),
        Some(Mode::Global(_) | Mode::GlobalJob(_)) => None,
        None => Some(1),
    }
}

/// Whether a source is a template that gives each task or each node its own.
#[must_use]
pub fn is_per_task_or_node(source: &str) -> bool {
    let fields = [".Task.ID", ".Task.Name", ".Node"];
    source.contains("{{") && fields.iter().any(|field| source.contains(field))
}

/// Whether a path is a socket, or one that every host has for itself.
#[must_use]
pub fn is_system_path(path: &str) -> bool {
    let is_below = |system: &&str| Path::new(path).starts_with(system);
    path == "/" || path.ends_with(".sock") || SYSTEM_PATHS.iter().any(is_below)
}

#[cfg(test)]
mod tests {
    use super::MountKind::{Fixed, Movable, NotLocal, Preferred};
    use super::*;

    /// A source that begins with `/` is a host path. `words` has what differs from a writable mount of one replica.
    fn kind(source: &str, words: &str) -> MountKind {
        let has = |word| words.split(' ').any(|given| given == word);
        let policy = DataPolicy {
            replicas: (!has("global")).then_some(if has("three") { 3 } else { 1 }),
            lost_after: words.split(' ').find_map(parse_lost_after),
            listed: has("empty-list").then(Vec::new),
        };
        let storage = match source {
            "nfs" => Storage::Other,
            path if path.starts_with('/') || has("linked") => Storage::HostPath,
            _ => Storage::Volume,
        };
        policy.kind(&MountFacts {
            source,
            storage,
            is_written: !has("ro"),
            is_listed: has("listed"),
            is_claimed: has("claimed"),
            is_only_copy: has("only-copy"),
        })
    }

    #[test]
    fn the_first_matching_kind_applies() {
        for (source, words, expected) in [
            ("data", "global listed never", NotLocal),
            ("data", "0s listed claimed", NotLocal),
            ("nfs", "listed never", NotLocal),
            ("data-{{.Node.Hostname}}", "never", NotLocal),
            ("data-{{.Task.ID}}", "", NotLocal),
            ("/var/run/docker.sock", "never", NotLocal),
            ("/srv/a.sock", "", NotLocal),
            ("/", "never", NotLocal),
            ("/srv/db", "ro never", NotLocal),
            ("/srv/db", "ro listed", Fixed),
            ("/var/log/app", "listed", Fixed),
            ("/srv/db", "three never", Fixed),
            ("/var/lib/docker-data", "never", Fixed),
            ("data", "linked only-copy", Fixed),
            ("data", "linked only-copy three", Preferred),
            ("data", "linked", Preferred),
            ("data", "", Movable),
            ("my.Node", "10m", Movable),
            ("data-{{.Task.Slot}}", "three", Movable),
            ("data", "three claimed", Movable),
            ("data", "three ro listed", Movable),
            ("data", "three never", Movable),
            ("data", "three", Preferred),
            ("data", "ro", Preferred),
            ("/srv/db", "", Preferred),
            ("/srv/db", "claimed", Fixed),
            ("/srv/db", "claimed ro", NotLocal),
            ("/srv/db", "claimed empty-list", Preferred),
            ("/srv/db", "never empty-list", Preferred),
        ] {
            assert_eq!(kind(source, words), expected, "{source} {words}");
        }
    }
}
