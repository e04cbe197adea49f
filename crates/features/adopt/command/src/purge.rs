//! Which directories are deleted together with Docker's packages, whatever is in them and whatever `data-root` says.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// `apt purge docker.io` empties the first, also where it is a symbolic link to another directory. `snap remove docker`
/// deletes the second.
const PURGED: [&str; 2] = ["/var/lib/docker", "/var/snap/docker"];

/// The directory that contains `path` and is deleted when Docker's packages are purged, if there is one.
pub fn purged_with_docker(path: &Path) -> Option<&'static Path> {
    let mut purged = PURGED.into_iter().map(Path::new);
    purged.find(|folder| contains(folder, path))
}

/// Compares inodes too, because symbolic links and bind mounts give a directory several paths.
fn contains(folder: &Path, path: &Path) -> bool {
    let inode = |path: &Path| path.metadata().ok().map(|meta| (meta.dev(), meta.ino()));
    let Some(wanted) = inode(folder) else {
        return path.starts_with(folder);
    };
    let real = path.ancestors().find_map(|it| it.canonicalize().ok());
    let real = real.iter().flat_map(|real| real.ancestors());
    let mut above = path.ancestors().chain(real);
    above.any(|it| inode(it) == Some(wanted))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn a_purged_directory_is_recognised_by_each_of_its_paths() {
        let dir = tempfile::tempdir().unwrap();
        let at = |path: &str| dir.path().join(path);
        std::fs::create_dir_all(at("disk/docker/inner")).unwrap();
        symlink(at("disk/docker"), at("docker")).unwrap();
        symlink(at("disk/docker/inner"), at("shortcut")).unwrap();
        symlink(at("disk"), at("disk/docker/out")).unwrap();
        for path in [
            "docker/skep",
            "disk/docker/skep",
            "shortcut/a",
            "docker/out",
        ] {
            assert!(contains(&at("docker"), &at(path)), "{path}");
        }
        for path in ["disk", "disk/docker2/skep", "skep"] {
            assert!(!contains(&at("docker"), &at(path)), "{path}");
        }
        assert!(contains(&at("missing"), &at("missing/skep")));
    }
}
