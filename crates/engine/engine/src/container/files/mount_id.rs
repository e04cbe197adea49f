//! Provides the paths at which cAdvisor looks for a container's writable layer. It ignores a container without them.
//!
//! It reads `image/overlay2/layerdb/mounts/ID/mount-id` in the data root, and joins the content into
//! `overlay2/CONTENT/diff`. Both lead into the container's directory, so they are removed with it. The links are
//! relative, because cAdvisor sees the host's files below `/rootfs`.

use std::os::unix::fs::symlink;
use std::path::Path;
use std::{fs, io};

/// A failure is only logged: the container works without these files.
pub(in crate::container) fn provide(data_root: &Path, id: &str) {
    if let Err(error) = write(data_root, id) {
        tracing::warn!(container.id = %id, %error, "writing the files that cAdvisor reads failed");
    }
}

fn write(data_root: &Path, id: &str) -> io::Result<()> {
    let layers = data_root.join("image/overlay2/layerdb");
    fs::create_dir_all(&layers)?;
    link("../../../containers", &layers.join("mounts"))?;
    let dir = data_root.join("containers").join(id);
    link("upper", &dir.join("diff"))?;
    let (file, content) = (dir.join("mount-id"), format!("../containers/{id}"));
    if fs::read_to_string(&file).is_ok_and(|it| it == content) {
        return Ok(());
    }
    fs::write(file, content)
}

fn link(target: &str, path: &Path) -> io::Result<()> {
    match symlink(target, path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        result => result,
    }
}
