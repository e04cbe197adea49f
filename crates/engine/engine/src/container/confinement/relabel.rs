//! Gives files of the host the label of a container: `-v /srv:/data:z` and `:Z`.

use std::ffi::OsStr;
use std::path::Path;

use rustix::fs::{XattrFlags, lsetxattr};
use rustix::io::Errno;
use skep_runtime::init;

use super::selinux;
use crate::container::spec::oci::BindFile;
use crate::error::{EngineError, Result};
use crate::record::Record;

/// Directories that the host needs as they are.
const OF_THE_HOST: [&str; 19] = [
    "/", "/bin", "/boot", "/dev", "/etc", "/home", "/lib", "/lib64", "/media", "/opt", "/proc",
    "/root", "/run", "/sbin", "/srv", "/sys", "/tmp", "/usr", "/var",
];

/// What the mode of a bind asks for: `z` a label that all containers may use, `Z` that of this one.
pub(crate) fn wanted(mode: &str, label: &str) -> Option<String> {
    let mut words = mode.split(',');
    match words.find(|word| matches!(*word, "z" | "Z")) {
        Some("z") => Some(selinux::shared(label)),
        Some(_) => Some(label.to_owned()),
        None => None,
    }
}

/// Labels what a container gets of the host: binds that ask for it, volumes, and files that skep makes.
pub(crate) fn mounts(record: &Record, files: &[BindFile], label: &str) -> Result<()> {
    if label.is_empty() {
        return Ok(());
    }
    for mount in &record.mounts {
        let mode = match (mount.point.kind.as_str(), mount.point.mode.as_str()) {
            ("volume", "") => "z",
            ("volume" | "bind", mode) => mode,
            _ => continue,
        };
        if let Some(label) = wanted(mode, label) {
            relabel(&mount.source, &label)?;
        }
    }
    // The daemon's own executable is shared by all containers.
    let mut own = files.iter().filter(|file| file.target != init::PATH);
    own.try_for_each(|file| relabel(&file.source, label))
}

/// Labels a file, or a directory with all that is in it. File systems without labels stay as they are.
pub(crate) fn relabel(path: &Path, label: &str) -> Result<()> {
    if OF_THE_HOST.iter().any(|own| Path::new(own) == path) {
        let path = path.display();
        return Err(EngineError::invalid(format!(
            "SELinux relabeling of {path} is not allowed"
        )));
    }
    set(path.as_os_str(), label).map_err(|errno| EngineError::io("relabel", path)(errno.into()))?;
    if !path.is_dir() || path.is_symlink() {
        return Ok(());
    }
    for entry in std::fs::read_dir(path).map_err(EngineError::io("read", path))? {
        let entry = entry.map_err(EngineError::io("read", path))?.path();
        match relabel(&entry, label) {
            // A file that was removed meanwhile needs no label.
            Err(_) if !entry.exists() && !entry.is_symlink() => {}
            done => done?,
        }
    }
    Ok(())
}

fn set(path: &OsStr, label: &str) -> std::result::Result<(), Errno> {
    let value = [label.as_bytes(), b"\0"].concat();
    match lsetxattr(path, "security.selinux", &value, XattrFlags::empty()) {
        Err(Errno::NOTSUP) => Ok(()),
        done => done,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LABEL: &str = "system_u:object_r:container_file_t:s0:c1,c2";

    #[test]
    fn the_mode_tells_whose_the_files_become() {
        let shared = LABEL.trim_end_matches(":c1,c2");
        assert_eq!(wanted("ro,z", LABEL).as_deref(), Some(shared));
        assert_eq!(wanted("Z", LABEL).as_deref(), Some(LABEL));
        assert_eq!(wanted("ro", LABEL), None);
    }

    #[test]
    fn the_host_s_own_directories_are_left_alone() {
        for path in ["/", "/usr", "/etc"] {
            let error = relabel(Path::new(path), LABEL).expect_err("refused");
            assert!(error.to_string().ends_with("is not allowed"), "{error}");
        }
    }
}
