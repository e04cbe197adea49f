//! Lists what a container changed of its image, by reading the writable layer as overlayfs does.

use std::collections::HashSet;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Instant;

use skep_image::layered_root::{LayeredRoot, is_opaque, is_whiteout, sorted};
use skep_objects::api::container::Change;

use crate::background::blocking;
use crate::container::files::Files;
use crate::error::Result;

const MODIFIED: u8 = 0;
const ADDED: u8 = 1;
const DELETED: u8 = 2;

/// What the runtime itself puts there for its mounts.
const MOUNT_POINTS: [&str; 13] = [
    "/dev",
    "/proc",
    "/sys",
    "/etc/hosts",
    "/etc/hostname",
    "/etc/resolv.conf",
    "/etc/mtab",
    "/.dockerenv",
    "/dev/console",
    "/dev/pts",
    "/dev/shm",
    "/dev/mqueue",
    "/sbin/docker-init",
];

impl Files {
    /// Paths that differ from the image.
    ///
    /// # Errors
    /// No such container.
    pub(crate) async fn changes(&self, reference: &str) -> Result<Vec<Change>> {
        let begun = Instant::now();
        let container = self.containers.find(reference)?;
        container.refuse_removed(reference, || container.removal_in_progress())?;
        let mut layers = self.images.root_layers(&container)?;
        let upper = layers.remove(0);
        let found = blocking(move || changes(&upper, &LayeredRoot::new(layers))).await?;
        self.metrics.containers.changes.since(begun);
        Ok(found)
    }
}

/// Paths that differ, parents before children.
pub(in crate::container) fn changes(upper: &Path, lower: &LayeredRoot) -> Vec<Change> {
    let mut found = Vec::new();
    walk(upper, "", lower, &unchanged_paths(upper, lower), &mut found);
    found
}

/// Returns paths in the writable layer that are no changes: mount points of the runtime, and the
/// directories that were only created on the way to them.
pub(in crate::container) fn unchanged_paths(upper: &Path, lower: &LayeredRoot) -> HashSet<String> {
    let mut found = HashSet::new();
    for path in sorted(upper).unwrap_or_default() {
        note_unchanged_path(&path, "", lower, &mut found);
    }
    found
}

fn note_unchanged_path(
    path: &Path,
    at: &str,
    lower: &LayeredRoot,
    found: &mut HashSet<String>,
) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let inside = format!("{at}/{name}");
    let is_own = MOUNT_POINTS.contains(&inside.as_str());
    let Ok(meta) = std::fs::symlink_metadata(path) else {
        return true;
    };
    if is_whiteout(&meta) || !(is_own || meta.is_dir()) {
        return false;
    }
    let before = lower.lookup_no_follow(&inside);
    let mut is_same = match &before {
        None if is_own => {
            found.insert(inside);
            return true;
        }
        None => false,
        Some(before) => meta.is_dir() && same_attributes(before, &meta),
    };
    if meta.is_dir() {
        // Below an opaque directory everything is new.
        let nothing = LayeredRoot::new([]);
        let is_new = is_opaque(path);
        let lower = if is_new { &nothing } else { lower };
        is_same &= !is_new;
        for path in sorted(path).unwrap_or_default() {
            is_same &= note_unchanged_path(&path, &inside, lower, found);
        }
    }
    if is_same {
        found.insert(inside);
    }
    is_same
}

fn walk(
    dir: &Path,
    at: &str,
    lower: &LayeredRoot,
    untouched: &HashSet<String>,
    found: &mut Vec<Change>,
) {
    for path in sorted(dir).unwrap_or_default() {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let inside = format!("{at}/{name}");
        let Ok(meta) = std::fs::symlink_metadata(&path) else {
            continue;
        };
        if untouched.contains(&inside) {
            continue;
        }
        let before = lower.lookup_no_follow(&inside);
        let kind = match (is_whiteout(&meta), &before) {
            (true, _) => DELETED,
            (false, Some(_)) => MODIFIED,
            (false, None) => ADDED,
        };
        found.push(Change {
            path: inside.clone(),
            kind,
        });
        if meta.is_dir() {
            if is_opaque(&path) {
                hidden_by(&path, before.as_deref(), &inside, found);
            }
            walk(&path, &inside, lower, untouched, found);
        }
    }
}

/// What an opaque directory hides of the one below.
fn hidden_by(upper: &Path, before: Option<&Path>, inside: &str, found: &mut Vec<Change>) {
    let Some(entries) = before.and_then(|before| std::fs::read_dir(before).ok()) else {
        return;
    };
    for entry in entries.flatten() {
        if !upper.join(entry.file_name()).exists() {
            let path = format!("{inside}/{}", entry.file_name().to_string_lossy());
            found.push(Change {
                path,
                kind: DELETED,
            });
        }
    }
}

fn same_attributes(before: &Path, now: &Metadata) -> bool {
    std::fs::symlink_metadata(before).is_ok_and(|before| {
        before.mode() == now.mode() && before.uid() == now.uid() && before.gid() == now.gid()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn added_modified_and_the_runtime_s_own() {
        let dir = tempfile::tempdir().unwrap();
        let (upper, lower) = (dir.path().join("u"), dir.path().join("l"));
        for path in [
            "l/etc",
            "l/var/lib",
            "u/etc",
            "u/var/lib/new",
            "u/dev",
            "u/proc",
        ] {
            std::fs::create_dir_all(dir.path().join(path)).unwrap();
        }
        std::fs::write(lower.join("var/old"), "").unwrap();
        std::fs::write(upper.join("var/old"), "x").unwrap();
        std::fs::write(upper.join("etc/hosts"), "").unwrap();
        let found = changes(&upper, &LayeredRoot::new([lower]));
        let text: Vec<String> = found
            .iter()
            .map(|change| {
                format!(
                    "{}{}",
                    ["C", "A", "D"][usize::from(change.kind)],
                    change.path
                )
            })
            .collect();
        assert_eq!(text, ["C/var", "C/var/lib", "A/var/lib/new", "C/var/old"]);
    }
}
