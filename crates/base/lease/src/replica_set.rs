//! What managers store of a replicated volume: its lease, and the nodes that have a replica.
//!
//! It is a note beside the volume in the store, as JSON. Nothing in it changes with each snapshot.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use skep_objects::local_data::storage::Storage;
use skep_objects::records::notes::VolumeRecord;
use skep_objects::swarmkit::mount::Type;
use skep_objects::swarmkit::task_spec::Runtime;
use skep_objects::swarmkit::{Driver, Mount, ServiceSpec, TaskSpec, Volume};

use crate::{Conversion, Lease, Request, SyncMode, VolumeOptions};

/// A note that is never stored: the leader adds it to its responses, with [`crate::status::of`].
pub const STATUS_NOTE: &str = "skep.copies.status";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplicaSet {
    /// None before the first task: the volume is made where that runs.
    #[serde(rename = "terms")]
    pub lease: Option<Lease>,
    /// The first primary has created the image. From then on no node creates an empty one, and before it no node
    /// writes.
    pub is_made: bool,
    /// The nodes that have the volume or are to get it, the primary among them.
    pub members: Vec<Member>,
    /// The node of its task. The primary hands the volume over to it.
    pub wanted: Option<String>,
    /// The CPU architecture of the first primary. Database files are not portable between architectures.
    pub architecture: String,
    /// The length of the primary's image. It is less than the option `size` until the image has grown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image_bytes: Option<u64>,
    #[serde(rename = "takeover")]
    pub failover: Option<Failover>,
    /// The ids of the other replicated volumes of its last task. Together they are a consistency group: they are
    /// replicated at one point in time, and fail over together.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub siblings: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conversion: Option<Conversion>,
    /// Nodes whose local volume of this name was not chosen for the conversion. They rename it if they get a replica.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub superseded: Vec<String>,
    /// The managers have made the volume synchronous, because its options leave that open.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_sync_by_default: bool,
}

/// A node that has the volume, or is to get it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Member {
    pub node: String,
    pub host: String,
    pub addr: Option<SocketAddr>,
    pub is_down: bool,
    /// It is to delete its replica, and is forgotten when it has.
    pub is_leaving: bool,
    /// Why the node cannot store the volume, as it first reported it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// When it last was the primary, the volume failed over to a replica with this snapshot time.
    pub taken_at: Option<u64>,
}

/// The last failover.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Failover {
    /// The name of the primary's host.
    pub from: String,
    /// The snapshot time of the replica, in milliseconds since 1970.
    pub at: u64,
    /// The task that began with it.
    pub task: Option<String>,
}

impl VolumeRecord for ReplicaSet {
    const KEY: &str = "skep.copies";
}

impl ReplicaSet {
    #[must_use]
    pub fn primary(&self) -> Option<&str> {
        Some(&self.lease.as_ref()?.primary)
    }

    #[must_use]
    pub fn standby(&self) -> Option<&str> {
        self.lease.as_ref()?.standby.as_deref()
    }

    #[must_use]
    pub fn member(&self, node: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.node == node)
    }

    /// The conversion, unless it has failed.
    #[must_use]
    pub fn converting(&self) -> Option<&Conversion> {
        self.conversion.as_ref().filter(|it| it.failure.is_none())
    }

    /// Why no new task may have the volume, if a conversion is the reason.
    #[must_use]
    pub fn conversion_blocker(&self) -> Option<String> {
        let conversion = self.conversion.as_ref()?;
        let what = conversion.describe(self.host(&conversion.node));
        if self.is_promoted_in_part() {
            return Some(format!(
                "{what}. The task's other volumes may be from another time now: promote all of them again"
            ));
        }
        (conversion.changes_driver() || conversion.is_swapping()).then_some(what)
    }

    /// Whether its promotion has failed after the commit, when those of its siblings may have succeeded.
    #[must_use]
    pub fn is_promoted_in_part(&self) -> bool {
        let failed = self.conversion.as_ref().filter(|it| it.failure.is_some());
        !self.siblings.is_empty()
            && failed.is_some_and(|it| it.is_committed && !it.changes_driver())
    }

    /// Whether a node has the volume or is to get it, and is to keep it.
    #[must_use]
    pub fn has(&self, node: &str) -> bool {
        self.member(node).is_some_and(|member| !member.is_leaving)
    }

    /// The members on which a task would wait in vain. The primary has the data and the standby is about to, so
    /// no other node is better than these two.
    pub fn unusable(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| {
            let has_lease = [self.primary(), self.standby()].contains(&Some(&member.node));
            member.failure.is_some() && !(self.is_made && has_lease)
        })
    }

    /// The name of a node's host, or its id if it is not a member.
    #[must_use]
    pub fn host<'a>(&'a self, node: &'a str) -> &'a str {
        self.member(node).map_or(node, |member| &member.host)
    }

    /// Applies a node's request, if it is allowed. `snapshot_time` is that of the node's replica.
    pub fn grant(&mut self, node: &str, request: &Request, snapshot_time: Option<u64>) {
        let needs_replica = match request {
            Request::ClearStandby => node,
            Request::SetStandby { standby: to, .. } | Request::HandOver { to, .. } => to,
            // The replica may have the content from before the swap.
            Request::FailOver { .. } if self.converting().is_some_and(|it| it.is_committed) => {
                return;
            }
            Request::FailOver { .. } if snapshot_time.is_some() => node,
            Request::FailOver { .. } => return,
        };
        let lease = self.lease.as_ref().and_then(|it| it.after(node, request));
        if let Some(lease) = lease.filter(|_| self.has(node) && self.has(needs_replica)) {
            let is_taken = matches!(request, Request::FailOver { .. });
            self.set_lease(lease, snapshot_time.filter(|_| is_taken));
        }
    }

    /// `taken_at` is the snapshot time with which the new primary continues, if the previous one did not hand the
    /// volume over.
    pub fn set_lease(&mut self, lease: Lease, taken_at: Option<u64>) {
        let before = self.primary().map(str::to_owned);
        if let Some(before) = before.filter(|before| *before != lease.primary) {
            if let Some(at) = taken_at {
                let from = self.host(&before).to_owned();
                let task = None;
                self.failover = Some(Failover { from, at, task });
            }
            for member in self.members.iter_mut().filter(|it| it.node == before) {
                member.taken_at = taken_at;
            }
        }
        self.lease = Some(lease);
    }
}

/// Whether an image that a node wrote to may have changes that the next primary lacks. `own` is its snapshot time, if a
/// replica got all of it. `taken_at` is that of the replica to which the volume failed over, if it was not handed over.
#[must_use]
pub fn has_changes_of_its_own(own: Option<u64>, taken_at: Option<u64>) -> bool {
    own.is_none() || taken_at.is_some() && taken_at != own
}

/// Whether a cluster volume is a replicated volume, not a CSI volume.
#[must_use]
pub fn is_replicated(volume: &Volume) -> bool {
    ReplicaSet::is_on(volume)
}

/// The options of a replicated volume, with the mode that the managers have chosen.
#[must_use]
pub fn options_of(volume: &Volume) -> Option<VolumeOptions> {
    let mut options = VolumeOptions::parse(&volume.spec.as_ref()?.driver.as_ref()?.options).ok()?;
    let is_chosen = |state: Option<ReplicaSet>| state.is_some_and(|state| state.is_sync_by_default);
    if options.leaves_sync_open && ReplicaSet::of(volume).is_ok_and(is_chosen) {
        options.sync = SyncMode::On;
    }
    Some(options)
}

/// Empty for a task that is not a container.
#[must_use]
pub fn mounts(spec: Option<&TaskSpec>) -> &[Mount] {
    match spec.and_then(|spec| spec.runtime.as_ref()) {
        Some(Runtime::Container(container)) => &container.mounts,
        _ => &[],
    }
}

/// The driver that a mount names.
#[must_use]
pub fn driver_of(mount: &Mount) -> Option<&Driver> {
    let driver = mount.volume_options.as_ref()?.driver_config.as_ref();
    driver.filter(|driver| mount.r#type() == Type::Volume && !driver.name.is_empty())
}

/// Whether a driver and its options ask for a replicated volume. The options may be wrong.
#[must_use]
pub fn asks_for_replication(driver: &Driver) -> bool {
    Storage::of_driver(&driver.name, &driver.options) == Storage::Replicated
}

/// The drivers of a spec's mounts that ask for replicated volumes, with the volumes' names.
pub fn replicating_drivers(spec: &mut ServiceSpec) -> Vec<(&str, &mut Driver)> {
    let runtime = spec.task.as_mut().and_then(|task| task.runtime.as_mut());
    let Some(Runtime::Container(container)) = runtime else {
        return Vec::new();
    };
    let mounts = container.mounts.iter_mut();
    let asking = mounts.filter(|mount| driver_of(mount).is_some_and(asks_for_replication));
    let drivers = asking.filter_map(|mount| {
        let driver = mount.volume_options.as_mut()?.driver_config.as_mut()?;
        Some((mount.source.as_str(), driver))
    });
    drivers.collect()
}
