//! The files of a project that Git ignores. They may be a developer's own data.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use skep_objects::problems::list;
use skep_objects::stack::{join, relative, shown};

use crate::cmd::origin::git;

pub(super) struct Ignored {
    checkout: PathBuf,
    /// The absolute paths of files, and of whole directories.
    paths: BTreeSet<PathBuf>,
}

impl Ignored {
    /// Empty without Git.
    pub(super) fn of(checkout: &Path) -> Self {
        let arguments = [
            "ls-files",
            "-z",
            "--others",
            "--ignored",
            "--exclude-standard",
            "--directory",
        ];
        let listed = git(checkout, &arguments).unwrap_or_default();
        let listed = String::from_utf8_lossy(&listed);
        let paths = listed
            .split_terminator('\0')
            .map(|path| join(checkout, path.as_ref()));
        Self {
            // A project that is ignored as a whole is not in that repository.
            paths: paths.filter(|path| path != checkout).collect(),
            checkout: checkout.to_owned(),
        }
    }

    pub(super) fn contains(&self, path: &Path) -> bool {
        path.ancestors().any(|above| self.paths.contains(above))
    }

    /// Relative to the source. It is the empty path if all of it is ignored.
    pub(super) fn below(&self, source: &Path) -> Vec<PathBuf> {
        if self.contains(source) {
            return vec![PathBuf::new()];
        }
        let below = self
            .paths
            .iter()
            .filter_map(|path| path.strip_prefix(source).ok());
        below.map(Path::to_owned).collect()
    }

    /// For a source that is sent for the first time.
    pub(super) fn notice(&self, source: &Path) -> Option<String> {
        let name = |below: &PathBuf| shown(&relative(&self.checkout, &source.join(below)));
        let names = Vec::from_iter(self.below(source).iter().map(name));
        let names = (!names.is_empty()).then(|| list(names.iter().map(String::as_str)))?;
        Some(format!("Sending {names}, which Git ignores"))
    }
}
