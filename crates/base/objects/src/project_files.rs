//! A file or directory of a Compose project, as the content of a secret: an [`Entry`] in protobuf, compressed with gzip.
//!
//! The reference to the secret has the target `project://PATH`, where `PATH` is the target of a bind mount. The agent
//! copies the entry to the source of that mount.

use std::collections::BTreeMap;
use std::io::{self, Read as _, Write as _};
use std::path::PathBuf;

use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use prost::Message as _;

use crate::COPIED_FILES_LABEL;
use crate::swarmkit::secret_reference::Target;
use crate::swarmkit::task_status::RuntimeStatus;
use crate::swarmkit::{
    ContainerSpec, Mount, ProjectFilesState, SecretReference, ServiceSpec, Task, mount,
};

pub const PREFIX: &str = "project://";
/// How the warning of a task begins whose node has kept other files.
pub const NOT_COPIED: &str = "project files were not copied";
/// The mode of a reference without flags.
pub const READ_ONLY_MODE: u32 = 0o400;
/// A flag in the mode: a service of the stack can write to the files.
pub const WRITABLE: u32 = 0o200;
/// A flag in the mode: a stack's rollback has restored this version.
pub const RESTORED: u32 = 0o100;
/// The limit for the content of all files.
pub const MAX_BYTES: u64 = 8 << 20;
/// The limit for the number of files and directories.
pub const MAX_ENTRIES: usize = 1000;
/// Within the nesting that protobuf decodes.
pub const MAX_DEPTH: usize = 32;
/// The limit of a secret.
const MAX_PACKED_BYTES: usize = 500 << 10;

/// A file, directory or symbolic link. It has no times, so that a new checkout is not a change.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Entry {
    /// Type and permissions, as in `st_mode`.
    #[prost(uint32, tag = "1")]
    pub mode: u32,
    #[prost(uint32, tag = "2")]
    pub uid: u32,
    #[prost(uint32, tag = "3")]
    pub gid: u32,
    /// The content of a file, or the target of a link.
    #[prost(bytes = "vec", tag = "4")]
    pub data: Vec<u8>,
    #[prost(btree_map = "string, message", tag = "5")]
    pub children: BTreeMap<String, Entry>,
    /// Git ignores it. Only a stack with `--files copy` sets it.
    #[prost(bool, tag = "6")]
    pub is_ignored: bool,
    /// Git is known not to ignore it. In place, the node sets it by [`Entry::mark_tracked`].
    #[prost(bool, tag = "7")]
    pub is_tracked: bool,
}

impl Entry {
    #[must_use]
    pub fn is_dir(&self) -> bool {
        self.mode & 0o170_000 == 0o040_000
    }

    #[must_use]
    pub fn is_symlink(&self) -> bool {
        self.mode & 0o170_000 == 0o120_000
    }

    pub fn pack(&self) -> io::Result<Vec<u8>> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(&self.encode_to_vec())?;
        let packed = encoder.finish()?;
        match packed.len() < MAX_PACKED_BYTES {
            true => Ok(packed),
            false => Err(io::Error::other(
                "it is larger than 500 KiB when compressed",
            )),
        }
    }

    pub fn unpack(packed: &[u8]) -> io::Result<Self> {
        let mut bytes = Vec::new();
        // Names need room too.
        let mut decoder = GzDecoder::new(packed).take(2 * MAX_BYTES);
        decoder.read_to_end(&mut bytes)?;
        let entry = Self::decode(bytes.as_slice()).map_err(io::Error::other)?;
        match decoder.limit() > 0 && entry.has_valid_names() {
            true => Ok(entry),
            false => Err(io::Error::other("invalid archive of project files")),
        }
    }

    /// `ignored` has paths below this entry. They are in a label of the secret, because other content would replace the tasks of
    /// a stack of 0.2.0.
    pub fn mark_tracked(&mut self, ignored: &[PathBuf]) {
        let mut open = vec![(PathBuf::new(), self)];
        while let Some((path, entry)) = open.pop() {
            if !ignored.contains(&path) {
                entry.is_tracked = true;
                let children = entry.children.iter_mut();
                open.extend(children.map(|(name, child)| (path.join(name), child)));
            }
        }
    }

    fn has_valid_names(&self) -> bool {
        self.children.iter().all(|(name, child)| {
            !matches!(name.as_str(), "" | "." | "..")
                && !name.contains('/')
                && child.has_valid_names()
        })
    }
}

/// The target of the mount whose files this secret has. `None` for other secrets.
#[must_use]
pub fn mount_target(reference: &SecretReference) -> Option<&str> {
    let Target::File(file) = reference.target.as_ref()?;
    file.name.strip_prefix(PREFIX)
}

/// Each with the reference to its project files, if it has any. [Copied](crate::copied_files) ones are left out.
pub fn bind_mounts(
    spec: &ContainerSpec,
) -> impl Iterator<Item = (&Mount, Option<&SecretReference>)> {
    let copied = crate::copied_files::of(spec);
    let binds = spec.mounts.iter().filter(move |mount| {
        mount.r#type() == mount::Type::Bind && !copied.contains_key(&mount.target)
    });
    binds.map(|mount| {
        let target = Some(mount.target.as_str());
        (
            mount,
            spec.secrets.iter().find(|it| mount_target(it) == target),
        )
    })
}

/// 0 for other secrets.
#[must_use]
pub fn flags(reference: &SecretReference) -> u32 {
    match &reference.target {
        Some(Target::File(it)) if it.name.starts_with(PREFIX) => it.mode & !READ_ONLY_MODE,
        _ => 0,
    }
}

/// Leaves other secrets as they are.
pub fn set_flags(reference: &mut SecretReference, flags: u32) {
    if let Some(Target::File(file)) = &mut reference.target
        && file.name.starts_with(PREFIX)
    {
        file.mode = READ_ONLY_MODE | flags;
    }
}

/// Marks the files that a rollback from `undone` changes, so that nodes do not mount the edited project. The mark replaces
/// every task, because even one that a failed update has not reached may have done so.
pub fn mark_restored(spec: &mut ServiceSpec, undone: &ServiceSpec) {
    let container = spec
        .task
        .as_mut()
        .and_then(|task| task.container_spec_mut());
    let in_place = container.filter(|own| !own.labels.contains_key(COPIED_FILES_LABEL));
    let current = undone.container_spec().map_or(&[][..], |own| &own.secrets);
    for reference in in_place.into_iter().flat_map(|own| &mut own.secrets) {
        if !current.contains(reference) {
            set_flags(reference, flags(reference) | RESTORED);
        }
    }
}

/// What the task's node has reported.
#[must_use]
pub fn state(task: &Task) -> ProjectFilesState {
    let status = task.status.as_ref();
    match status.and_then(|status| status.runtime_status.as_ref()) {
        Some(RuntimeStatus::Container(container)) => container.project_files(),
        _ => ProjectFilesState::AsDeployed,
    }
}

#[cfg(test)]
mod tests {
    use super::Entry;

    #[test]
    fn a_name_cannot_leave_its_directory() {
        for (name, is_valid) in [("a", true), ("..", false), ("/a", false)] {
            let mut entry = Entry::default();
            entry.children.insert(name.to_owned(), Entry::default());
            assert_eq!(
                Entry::unpack(&entry.pack().unwrap()).ok(),
                is_valid.then_some(entry)
            );
        }
    }
}
