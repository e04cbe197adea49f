//! File modes, transferred in the format of Go's `os.FileMode`.

#![allow(clippy::unnecessary_cast, reason = "a mode has 16 bits on macOS")]

use rustix::fs::{FileType, RawMode};
use skep_files::go_mode;

/// The mode in its wire format.
pub fn to_go(kind: FileType, raw: u32) -> u32 {
    go_mode::to_go(kind.as_raw_mode() as u32 | raw & 0o7777)
}

/// The file type and Unix permission bits.
pub fn from_go(mode: u32) -> (FileType, RawMode) {
    let kind = go_mode::kind(mode).map_or(FileType::Unknown, kind_of);
    (kind, go_mode::permissions(mode) as RawMode)
}

pub fn kind_of(raw: u32) -> FileType {
    FileType::from_raw_mode(raw as RawMode)
}
