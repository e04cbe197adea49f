//! Checks mount propagation. A mount that is shared with the host needs a source on a mount that is
//! shared itself.

use std::path::Path;

use skep_files::mountinfo::{self, Mount};

use crate::error::{EngineError, Result};
use crate::record::MountRecord;

/// Chooses the propagation of a bind mount if the request specifies none. A source that contains the daemon's
/// own directories receives the host's unmounts: otherwise the container would keep the file systems of all
/// other containers mounted, and these could not be removed.
pub(super) fn settle(mount: &mut MountRecord, data_root: &Path) -> Result<()> {
    if mount.point.kind != "bind" {
        return Ok(());
    }
    let propagation = &mut mount.point.propagation;
    let shows_own = mount.source.starts_with(data_root) || data_root.starts_with(&mount.source);
    match (shows_own, propagation.as_str()) {
        (true, "") => {
            mount.own_propagation = true;
            "rslave".clone_into(propagation);
        }
        (false, "") => "rprivate".clone_into(propagation),
        (false, _) | (true, "rslave" | "rshared") => {}
        (true, other) => {
            return Err(EngineError::invalid(format!(
                "invalid mount config: must use either propagation mode \"rslave\" or \"rshared\" when mount source is within the daemon root, daemon root: {:?}, bind mount source: {:?}, propagation: {other:?}",
                data_root.display().to_string(),
                mount.source.display().to_string(),
            )));
        }
    }
    Ok(())
}

/// Refuses a propagation that the kernel would accept without effect, with Docker's texts.
pub(crate) fn check(source: &Path, propagation: &str) -> Result<()> {
    if !propagation.ends_with("shared") && !propagation.ends_with("slave") {
        return Ok(());
    }
    let Ok(table) = mountinfo::read() else {
        return Ok(());
    };
    let real = std::fs::canonicalize(source).unwrap_or_else(|_| source.to_owned());
    let Some(mount) = holding(&table, &real) else {
        return Ok(());
    };
    let (good, what) = if propagation.ends_with("shared") {
        (mount.is_shared, "shared")
    } else {
        (mount.is_shared || mount.is_slave, "shared or slave")
    };
    if good {
        return Ok(());
    }
    Err(EngineError::Start(format!(
        "path {} is mounted on {} but it is not a {what} mount",
        source.display(),
        mount.point.display()
    )))
}

/// Finds the innermost mount that contains a path. Of several mounts on one directory, the last one is
/// visible.
fn holding<'m>(table: &'m [Mount], path: &Path) -> Option<&'m Mount> {
    let mounts = table.iter().filter(|it| path.starts_with(&it.point));
    mounts.max_by_key(|mount| mount.point.components().count())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_shows_the_daemon_s_directories_lets_go_of_them() {
        let check = |source: &str, asked: &str| {
            let mut mount = MountRecord {
                source: source.into(),
                ..MountRecord::default()
            };
            "bind".clone_into(&mut mount.point.kind);
            asked.clone_into(&mut mount.point.propagation);
            settle(&mut mount, Path::new("/var/lib/skep")).ok()?;
            Some((mount.point.propagation, mount.own_propagation))
        };
        for source in ["/", "/var/lib", "/var/lib/skep", "/var/lib/skep/volumes"] {
            assert_eq!(check(source, ""), Some(("rslave".into(), true)));
            for good in ["rslave", "rshared"] {
                assert_eq!(check(source, good), Some((good.into(), false)));
            }
            for bad in ["private", "rprivate", "slave", "shared"] {
                assert_eq!(check(source, bad), None, "{source} {bad}");
            }
        }
        for source in ["/srv", "/var/lib/skep2"] {
            assert_eq!(check(source, ""), Some(("rprivate".into(), false)));
            assert_eq!(check(source, "shared"), Some(("shared".into(), false)));
        }
    }

    #[test]
    fn the_innermost_mount_decides() {
        let table = "22 1 254:0 / / rw,relatime - ext4 /dev/vda rw\n\
                     30 22 0:5 / /srv rw shared:7 - tmpfs tmpfs rw\n\
                     31 30 0:6 / /srv/a rw master:7 propagate_from:2 - tmpfs tmpfs rw\n";
        let table = mountinfo::parse(table.as_bytes());
        let check = |path: &str, expect: (&str, bool, bool)| {
            let mount = holding(&table, Path::new(path)).unwrap();
            let point = mount.point.to_str().unwrap();
            assert_eq!((point, mount.is_shared, mount.is_slave), expect, "{path}");
        };
        check("/etc", ("/", false, false));
        check("/srvx", ("/", false, false));
        check("/srv/b", ("/srv", true, false));
        check("/srv/a/x", ("/srv/a", false, true));
    }
}
