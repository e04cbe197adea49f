//! Names in the root of a volume that are neither backed up nor restored.

use std::ffi::OsStr;

/// Where restores stage their files. Backups of earlier releases may contain them.
pub const RESERVED_NAMES: [&str; 3] = [
    ".skep-restore",
    ".skep-restoring",
    ".skep-restoring.parents",
];

pub(crate) fn is_reserved(name: &OsStr) -> bool {
    RESERVED_NAMES.iter().any(|it| name == *it)
}

/// The name of the dump in the folder of a backup that has one.
pub const DUMP_FILE: &str = ".skep-dump";
