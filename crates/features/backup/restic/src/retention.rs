//! Decides which backups of a volume are removed after a new one.

use std::collections::HashSet;

use serde::{Deserialize, Serialize};
use skep_schedule::RetentionPolicy;

use crate::format::id::Id;
use crate::format::timestamp::Timestamp;
use crate::repository::{History, Origin, Replicas, Snapshot};

/// What the daemon knows about the volume whose old backups are removed.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Retention {
    pub replicas: Option<Replicas>,
    /// When the volume was created on this host.
    pub created: Option<Timestamp>,
    /// This host has backed the volume up to this repository before. If not, the backups there with its host name may be
    /// all that is left of a host that was reinstalled.
    pub is_known_repository: bool,
    /// For so long a manual backup is kept and not counted. It also removes no backup that is younger.
    pub manual_hours: u32,
    /// The ids of the backups that releases need for a rollback.
    pub of_releases: Vec<String>,
}

impl Retention {
    /// The snapshots to remove after `made`. `all` are those of the repository, the oldest first.
    pub(crate) fn expired(
        &self,
        keep: &RetentionPolicy,
        made: &Snapshot,
        all: &[Snapshot],
    ) -> Vec<Id> {
        if !made.is_complete_in(all) && !made.is_inconsistent() {
            return Vec::new();
        }
        let is_of_name = |it: &&Snapshot| it.paths == made.paths && it.is_made_by_skep();
        let mut own: Vec<&Snapshot> = all.iter().rev().filter(is_of_name).collect();
        let history = History::of(&made.hostname, self.replicas.as_ref(), &own);
        own.retain(|it| history.contains(it));
        let mut complete = own.clone();
        complete.retain(|it| it.is_complete_in(all));

        // Also if others are newer, by a clock that was wrong.
        let mut kept = HashSet::from([made.id]);
        let window = i64::from(self.manual_hours) * 3600;
        let is_recent = |it: &Snapshot| (made.time.seconds() - it.time.seconds()).max(0) < window;
        let protected = own
            .iter()
            .filter(|it| is_recent(it) && (it.is_manual() || made.is_manual()));
        kept.extend(protected.map(|it| it.id));
        // An incomplete backup never takes the place of a complete one.
        for mut snapshots in [own.clone(), complete.clone()] {
            snapshots.retain(|it| !(it.is_manual() && is_recent(it)));
            let times: Vec<_> = snapshots.iter().map(|it| it.time.time()).collect();
            let verdicts = snapshots.iter().zip(keep.of(&times));
            kept.extend(verdicts.filter_map(|(it, is_kept)| is_kept.then_some(it.id)));
        }
        // The last backup of each earlier volume of this name stays: the new volume may be empty because it has not
        // been restored yet. Snapshots of earlier releases have no id, and a volume's creation time has whole seconds.
        let has_id = |it: &Snapshot| matches!(it.origin(), Origin::Replicated(_));
        let mut earlier = HashSet::new();
        for it in complete.iter().filter(|it| !has_id(it)) {
            let is_earlier = match (it.local_id(), self.created) {
                (None, created) => created.is_some_and(|at| it.time.seconds() <= at.seconds()),
                (id, _) => id != made.local_id(),
            };
            if is_earlier && earlier.insert(it.local_id()) {
                kept.insert(it.id);
            }
        }

        // An inconsistent backup replaces only others of its kind, so that they do not pile up.
        own.retain(|it| it.is_inconsistent() || !made.is_inconsistent());
        own.retain(|it| !self.of_releases.contains(&it.id.to_string()));
        own.retain(|it| !kept.contains(&it.id) && (self.is_known_repository || has_id(it)));
        own.iter().map(|it| it.id).collect()
    }
}
