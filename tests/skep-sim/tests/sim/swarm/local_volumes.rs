//! A worker's local volumes: their files, its reports about them, and its part in moves.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use skep_objects::volume_moves::{
    Assignments, Content, MoveAssignment, PathFinding, PathWatch, Phase, Progress, Report,
};

use super::managers::START;

/// How long the first round of a move takes.
const COPY_TIME: Duration = Duration::from_secs(4);

/// What a volume holds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Files {
    /// The task that wrote the first of them. Empty for an empty volume.
    pub origin: String,
    pub last_write: Duration,
    /// The last write or copy on this node.
    modified: Duration,
    /// The move that has brought them here.
    arrived_by: String,
}

#[derive(Debug, Default)]
pub struct LocalVolumes {
    pub volumes: BTreeMap<String, Files>,
    /// A fault for testing the tests: moves leave out what is written after their first round.
    pub skips_last_changes: bool,
    /// It is too busy to look for paths.
    pub ignores_searches: bool,
    /// What it finds out about the host paths that it is to watch. Tasks only read the others.
    pub path_findings: BTreeMap<&'static str, PathFinding>,
    /// The removals that the managers have not acknowledged.
    removed: BTreeSet<String>,
    assignments: Assignments,
    /// Of the moves that this node is the source of, with their start.
    progress: BTreeMap<String, (Progress, Duration)>,
    /// None until the session's inventory is sent.
    sent: Option<Sent>,
}

#[derive(Debug, Default)]
struct Sent {
    volumes: BTreeMap<String, Content>,
    progress: BTreeMap<String, Progress>,
    searches: BTreeSet<String>,
    watches: BTreeSet<PathWatch>,
}

impl Files {
    pub fn write(&mut self, task: &str, now: Duration) {
        if self.origin.is_empty() {
            task.clone_into(&mut self.origin);
        }
        self.last_write = now;
        self.modified = now;
    }
}

impl LocalVolumes {
    /// As `volume rm` does.
    pub fn remove(&mut self, name: &str) -> Option<Files> {
        let files = self.volumes.remove(name)?;
        self.removed.insert(name.to_owned());
        Some(files)
    }

    /// As `volume restore` does.
    pub fn restore(&mut self, name: &str, files: Files, now: Duration) {
        let restored = Files {
            modified: now,
            ..files
        };
        self.volumes.insert(name.to_owned(), restored);
    }

    pub(super) fn assign(&mut self, assignments: Assignments) {
        self.assignments = assignments;
    }

    pub(super) fn acknowledge_removal(&mut self, name: &str) {
        self.removed.remove(name);
    }

    pub(super) fn end_session(&mut self) {
        self.sent = None;
    }

    /// The daemon forgets its moves.
    pub(super) fn restart(&mut self) {
        self.assignments = Assignments::default();
        self.progress.clear();
    }

    /// What the managers have not been told in this session. `used` has the mounted volumes.
    pub(super) fn reports(&mut self, used: &BTreeSet<String>) -> Vec<Report> {
        let describe = |(name, files): (&String, &Files)| {
            let content = Content {
                modified: START + i64::try_from(files.modified.as_secs()).unwrap(),
                is_empty: files.origin.is_empty() && !used.contains(name),
                is_used: used.contains(name),
                ..Content::default()
            };
            (name.clone(), content)
        };
        let current: BTreeMap<_, _> = self.volumes.iter().map(describe).collect();
        let is_first = self.sent.is_none();
        let sent = self.sent.get_or_insert_default();
        let mut reports = Vec::new();
        for name in &self.removed {
            if is_first || sent.volumes.remove(name).is_some() {
                let name = name.clone();
                reports.push(Report::Volume {
                    name,
                    content: None,
                    backup_secret: None,
                });
            }
        }
        let has_vanished = sent.volumes.keys().any(|name| !current.contains_key(name));
        if is_first || has_vanished {
            sent.volumes.clone_from(&current);
            reports.push(Report::Inventory {
                // Nothing connects to it.
                addr: ([127, 0, 0, 1], 1).into(),
                volumes: current.clone(),
                backup_secrets: None,
            });
        }
        for (name, content) in current {
            // The engine does not see a running container's writes.
            let is_known = |known: &Content| *known == content || known.is_used && content.is_used;
            if !sent.volumes.get(&name).is_some_and(is_known) {
                sent.volumes.insert(name.clone(), content);
                let content = Some(content);
                reports.push(Report::Volume {
                    name,
                    content,
                    backup_secret: None,
                });
            }
        }
        for (id, (progress, _)) in &self.progress {
            if sent.progress.insert(id.clone(), progress.clone()).as_ref() != Some(progress) {
                let (id, progress) = (id.clone(), progress.clone());
                reports.push(Report::Move { id, progress });
            }
        }
        for (search, path) in self.assignments.searches.clone() {
            if !self.ignores_searches && sent.searches.insert(search.clone()) {
                reports.push(Report::Path {
                    search,
                    path,
                    content: None,
                });
            }
        }
        for watch in self.assignments.watches.clone() {
            if let Some(&finding) = self.path_findings.get(watch.source.as_str())
                && sent.watches.insert(watch.clone())
            {
                reports.push(Report::Watched { watch, finding });
            }
        }
        reports
    }

    /// Returns the moves that the node is the source of. Sets aside what a failed move has brought here.
    pub(super) fn moves_from(&mut self, node: &str) -> Vec<(String, MoveAssignment)> {
        let mut own = Vec::new();
        for (id, assignment) in self.assignments.moves.clone() {
            if assignment.phase == Phase::Failed {
                let mut arrived = self.volumes.clone();
                arrived.retain(|_, files| files.arrived_by == id);
                arrived.keys().for_each(|name| drop(self.remove(name)));
            } else if assignment.from == node {
                own.push((id, assignment));
            }
        }
        self.progress
            .retain(|id, _| own.iter().any(|(own, _)| own == id));
        own
    }

    /// Does the source's next step. `target` is None if that cannot be reached.
    pub(super) fn advance(
        &mut self,
        id: &str,
        assignment: &MoveAssignment,
        target: Option<&mut Self>,
        now: Duration,
    ) {
        let known = self.progress.get(id).cloned();
        let begun = known.as_ref().map_or(now, |(_, begun)| *begun);
        let next = match (
            assignment.phase,
            known.map(|(progress, _)| progress),
            target,
        ) {
            (Phase::Committed, Some(Progress::SetAside), _) => return,
            (Phase::Committed, ..) => {
                assignment
                    .volumes
                    .iter()
                    .for_each(|name| drop(self.remove(name)));
                Progress::SetAside
            }
            (_, Some(Progress::Installed | Progress::Failed(_)), _) => return,
            (_, _, None) => Progress::Failed("the target cannot be reached".to_owned()),
            (Phase::Copying, ..) if now < begun + COPY_TIME => Progress::Preparing,
            (Phase::Copying, ..) => Progress::Synced,
            (_, None, _) => Progress::Failed("the daemon of the source has restarted".to_owned()),
            (Phase::Finishing, _, Some(target)) => {
                for (name, files) in self
                    .volumes
                    .iter()
                    .filter(|(name, _)| assignment.volumes.contains(*name))
                {
                    let mut copy = files.clone();
                    id.clone_into(&mut copy.arrived_by);
                    if self.skips_last_changes {
                        copy.last_write = copy.last_write.min(begun);
                    }
                    target.restore(name, copy, now);
                }
                Progress::Installed
            }
            (Phase::Stopping | Phase::Failed, ..) => return,
        };
        self.progress.insert(id.to_owned(), (next, begun));
    }
}
