//! File modes, transferred in the format of Go's `os.FileMode`.

use rustix::fs::FileType;
use skep_files::go_mode;

/// The mode in its wire format.
pub fn to_go(kind: FileType, raw: u32) -> u32 {
    go_mode::to_go(kind.as_raw_mode() | raw & 0o7777)
}

/// The file type and Unix permission bits.
pub fn from_go(mode: u32) -> (FileType, u32) {
    let kind = go_mode::kind(mode).map_or(FileType::Unknown, FileType::from_raw_mode);
    (kind, go_mode::permissions(mode))
}
