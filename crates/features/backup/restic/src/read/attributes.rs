//! Gives restored files their owners, permissions, extended attributes and times.

use std::path::Path;

use rustix::fs::{AtFlags, CWD, Gid, Mode, Timespec, Timestamps, Uid, XattrFlags};
use rustix::io::Errno;
use skep_files::FileError;
use skep_files::go_mode::permissions;

use super::long_path::ShortPath;
use super::plan::Plan;
use crate::error::Result;
use crate::format::timestamp::Timestamp;
use crate::format::tree::{Node, NodeKind};
use crate::ids::IdMap;
use crate::write::Progress;

/// Folders come after what is in them, which would change their times.
pub(super) fn apply(plan: &Plan, ids: &IdMap, progress: &Progress) -> Result<()> {
    for (path, node) in plan.made.iter().rev() {
        progress.check()?;
        let applied = ShortPath::of(path).and_then(|short| Ok(apply_one(&short, node, ids)?));
        applied.map_err(FileError::on("set the attributes of", path))?;
    }
    Ok(())
}

fn apply_one(path: &Path, node: &Node, ids: &IdMap) -> std::result::Result<(), Errno> {
    // Changing the owner clears capabilities and some mode bits, so it comes first.
    let (uid, gid) = ids.outward((node.uid, node.gid));
    let (uid, gid) = (Uid::from_raw(uid), Gid::from_raw(gid));
    rustix::fs::chownat(CWD, path, Some(uid), Some(gid), AtFlags::SYMLINK_NOFOLLOW)?;
    if node.kind != NodeKind::Symlink {
        rustix::fs::chmod(path, Mode::from_raw_mode(permissions(node.mode)))?;
    }
    for attribute in &node.extended_attributes {
        let value = attribute.value.as_ref().map_or(&[][..], |value| &value.0);
        match rustix::fs::lsetxattr(path, &*attribute.name, value, XattrFlags::empty()) {
            // Labels of another host's security module are meaningless here.
            Err(Errno::NOTSUP | Errno::INVAL) if attribute.name.starts_with("security.") => {}
            set => set?,
        }
    }
    let time = |moment: Timestamp| Timespec {
        tv_sec: moment.seconds(),
        tv_nsec: moment.nanoseconds().into(),
    };
    let times = Timestamps {
        last_access: time(node.atime),
        last_modification: time(node.mtime),
    };
    rustix::fs::utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW)
}
