//! Mounts the layers of a root file system on each other.

use std::io;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use rustix::mount::{FsMountFlags, FsOpenFlags, MountAttrFlags};
use serde::{Deserialize, Serialize};

use super::mounts::attach;
use super::paths::host_path;
use crate::sys::mount::mount;

/// Layers of the root file system, as `mount -t overlay` wants them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OverlaySpec {
    /// Read-only layers, topmost first.
    pub lower: Vec<PathBuf>,
    /// The writable layer; `None` mounts the lower layers read-only.
    pub upper: Option<PathBuf>,
    /// Overlay's work directory, on the same file system as `upper`.
    pub work: Option<PathBuf>,
    /// SELinux label of all files in it, or empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub label: String,
    /// Leaves out the files by which programs recognize a Docker container: a step of a build has none.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unmarked: bool,
    /// Nobody needs the writable layer after a power loss, so it is never synced. Otherwise the end of the container
    /// waits until the whole file system of that layer is on disk.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_volatile: bool,
}

pub(super) fn mount_overlay(target: &Path, overlay: &OverlaySpec) -> io::Result<()> {
    let release = rustix::system::uname();
    let mounted = if supports_layer_mounts(&release.release().to_string_lossy()) {
        mount_overlay_by_layers(target, overlay)
    } else {
        let data = overlay_data(overlay);
        mount(Path::new("overlay"), target, "overlay", 0, &data)
    };
    mounted.map_err(|error| match error.raw_os_error() {
        Some(libc::ENODEV) => io::Error::other(
            "this kernel has no module overlay: install it, and load it with `modprobe overlay`",
        ),
        _ => error,
    })
}

/// Whether this kernel release accepts layers one by one, as Linux does since 6.5. Older kernels refuse, and
/// log each attempt.
fn supports_layer_mounts(release: &str) -> bool {
    let mut numbers = release
        .split(|c: char| !c.is_ascii_digit())
        .map(|number| number.parse().unwrap_or(0));
    let version: (u32, u32) = (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0));
    version >= (6, 5)
}

/// No limit on the number of layers or the length of their paths.
fn mount_overlay_by_layers(target: &Path, overlay: &OverlaySpec) -> io::Result<()> {
    let fs = rustix::mount::fsopen("overlay", FsOpenFlags::FSOPEN_CLOEXEC)?;
    let set = |key: &str, path: &Path| rustix::mount::fsconfig_set_string(fs.as_fd(), key, path);
    for layer in &overlay.lower {
        set("lowerdir+", layer)?;
    }
    if let (Some(upper), Some(work)) = (&overlay.upper, &overlay.work) {
        set("upperdir", upper)?;
        set("workdir", work)?;
        if overlay.is_volatile {
            rustix::mount::fsconfig_set_flag(fs.as_fd(), "volatile")?;
        }
    }
    if !overlay.label.is_empty() {
        set("context", Path::new(&overlay.label))?;
    }
    if skep_files::in_user_namespace() {
        rustix::mount::fsconfig_set_flag(fs.as_fd(), "userxattr")?;
    }
    rustix::mount::fsconfig_create(fs.as_fd())?;
    let tree = rustix::mount::fsmount(
        fs.as_fd(),
        FsMountFlags::FSMOUNT_CLOEXEC,
        MountAttrFlags::empty(),
    )?;
    attach(&tree, &host_path(target)?)
}

/// The options as one string. Colons separate layers, so they are escaped.
fn overlay_data(overlay: &OverlaySpec) -> String {
    let escape = |p: &Path| {
        p.display()
            .to_string()
            .replace('\\', "\\\\")
            .replace(':', "\\:")
            .replace(',', "\\,")
    };
    let lower: Vec<String> = overlay.lower.iter().map(|p| escape(p)).collect();
    let mut data = format!("lowerdir={}", lower.join(":"));
    if let (Some(upper), Some(work)) = (&overlay.upper, &overlay.work) {
        data += &format!(",upperdir={},workdir={}", escape(upper), escape(work));
        if overlay.is_volatile {
            data += ",volatile";
        }
    }
    if !overlay.label.is_empty() {
        data += &format!(",context=\"{}\"", overlay.label);
    }
    if skep_files::in_user_namespace() {
        data += ",userxattr";
    }
    data
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_kernels_are_detected_by_their_release() {
        for (release, expect) in [
            ("6.18.5", true),
            ("6.5", true),
            ("7.0-rc1", true),
            ("6.4.16-arch1-1", false),
            ("5.15.0-105-generic", false),
            ("5.14.0-427.el9.x86_64", false),
        ] {
            assert_eq!(supports_layer_mounts(release), expect, "{release}");
        }
    }
}
