//! Turns what has happened to a task's project files into its state and its warning.

use skep_objects::problems::list;
use skep_objects::project_files::NOT_COPIED;
use skep_objects::swarmkit::ProjectFilesState;
use tracing::warn;

use super::project_mount::Outcome;
use crate::engine::project_files::Report;

const POSSIBLE_DATA: &str = "added, deleted and binary files may be data, and were not rolled back";

/// Each is a list of paths.
#[derive(Default)]
pub(super) struct Findings {
    missed: Vec<String>,
    has_conflict: bool,
    /// The source, and the restored file.
    restored: Vec<(String, String)>,
    /// In writable directories.
    read_only: Vec<String>,
    possible_data: Vec<String>,
    without_snapshot: Vec<String>,
    /// Saved copies of replaced files.
    pub replaced: Vec<String>,
    /// Replaced files whose last write was not saved.
    pub unsaved: Vec<String>,
}

impl Findings {
    pub(super) fn add(&mut self, source: &str, outcome: Outcome) {
        match outcome {
            Outcome::Copied(kept) => {
                for path in kept {
                    warn!(path = %path.display(), "a project file was not copied, because this node has its own data there");
                    self.missed.push(path.display().to_string());
                }
            }
            Outcome::Restored(path) => self
                .restored
                .push((source.to_owned(), path.display().to_string())),
            Outcome::EditSaved(path) => {
                self.has_conflict = true;
                // It comes first, because a long list is cut.
                let edit = path.display();
                let text = format!(
                    "{source} (a container has changed it since the rollback; merge your edit from {edit})"
                );
                self.missed.insert(0, text);
            }
            Outcome::Directory {
                restored,
                kept,
                unknown,
            } => {
                self.add(source, Outcome::Copied(kept));
                self.read_only
                    .extend(restored.iter().map(|it| it.display().to_string()));
                self.possible_data
                    .extend(unknown.iter().map(|it| it.display().to_string()));
            }
            Outcome::NoSnapshot => self.without_snapshot.push(source.to_owned()),
        }
    }

    pub(super) fn report(&self, node: impl Fn() -> String) -> Report {
        let is_kept = !self.missed.is_empty() || !self.without_snapshot.is_empty();
        let state = if self.has_conflict {
            ProjectFilesState::Conflict
        } else if is_kept {
            ProjectFilesState::Kept
        } else {
            ProjectFilesState::AsDeployed
        };
        Report {
            state,
            warning: self.warning(node),
            may_explain_failure: is_kept || !self.possible_data.is_empty(),
        }
    }

    fn warning(&self, node: impl Fn() -> String) -> Option<String> {
        let paths =
            |all: &[String]| (!all.is_empty()).then(|| list(all.iter().map(String::as_str)));
        let mut parts = Vec::from_iter(paths(&self.without_snapshot).map(|it| {
            format!(
                "{NOT_COPIED}, because {} has no snapshot from Docker's deployment: {it}",
                node()
            )
        }));
        if let Some(missed) = paths(&self.missed) {
            parts.push(format!(
                "{NOT_COPIED}, because {} has its own data there: {missed}",
                node()
            ));
        } else if !self.restored.is_empty() {
            parts.push(format!(
                "until the next deployment, the task has the old version of {} instead of the edited one on {}, and writes to {}",
                list(self.restored.iter().map(|it| it.0.as_str())), node(), list(self.restored.iter().map(|it| it.1.as_str()))
            ));
        }
        parts.extend(paths(&self.read_only).map(|it| format!(
            "until you deploy or edit it again on {}, the task has the old version of {it}: read-only, and empty if it had none", node()
        )));
        parts.extend(
            paths(&self.possible_data).map(|it| format!("{POSSIBLE_DATA} on {}: {it}", node())),
        );
        parts.extend(paths(&self.replaced).map(|it| format!(
            "a container has written to a file after your edit replaced it: merge {it} on {}, and delete it", node()
        )));
        parts.extend(paths(&self.unsaved).map(|it| format!(
            "a container has written to {it} on {} after it was replaced, and that could not be saved", node()
        )));
        (!parts.is_empty()).then(|| parts.join("; "))
    }
}
