//! Writes tar streams into containers, for `docker cp`.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;

use skep_image::archive::{CopyRules, UnpackError, apply_copy};
use skep_image::compression::decompressed;
use skep_image::pipe::CancellableInput;
use skep_runtime::make_files_as;
use tokio_util::io::SyncIoBridge;

use super::archive::{absolute, missing};
use crate::background::blocking;
use crate::container::Container;
use crate::container::files::Files;
use crate::container::files::rootfs::{RootView, with_root_to_write};
use crate::error::{EngineError, Result};
use crate::interface::{ArchivePutOptions, Reader};

impl Files {
    /// Unpacks a tar stream (plain, gzip or zstd) in the directory at `path`.
    ///
    /// # Errors
    /// There is no such directory, or it may not be written.
    pub(crate) async fn archive_put(
        &self,
        reference: &str,
        path: &str,
        options: ArchivePutOptions,
        body: Reader,
    ) -> Result<()> {
        let container = self.containers.find(reference)?;
        let marked = || container.removal_in_progress();
        let _operation = container.operate(reference, marked).await?;
        let target = crate::paths::clean(path);
        let user = container.with(|record, _| {
            refuse_read_only(record, &target).map(|()| record.config.user.clone())
        })?;
        let view = self.view_to_write(&container)?;
        let scratch = container.dir.join("rootfs");
        let owner = if options.copy_uid_gid && !user.is_empty() {
            let layers =
                skep_image::layered_root::LayeredRoot::new(self.images.root_layers(&container)?);
            let who = crate::container::bundle::resolve_user(&layers, &user, &[])?;
            Some((who.uid, who.gid))
        } else {
            None
        };
        let owners = self.owners_in(&view, &container);
        let (path, name) = (path.to_owned(), reference.to_owned());
        // A forced removal does not wait for a client that stopped sending.
        let body = SyncIoBridge::new(CancellableInput {
            from: body,
            over: Box::pin(container.forced_removal.clone().cancelled_owned()),
        });
        let unpack = move || {
            let target = absolute(&path);
            let meta = std::fs::metadata(&target).map_err(|error| missing(error, &path, &name))?;
            if !meta.is_dir() {
                return Err(EngineError::invalid("extraction point is not a directory"));
            }
            if let Some(owners) = &owners {
                // This thread ends with the work.
                let root = owners.outward((0, 0));
                let become_root = root.and_then(|(uid, gid)| make_files_as(uid, gid));
                become_root.map_err(EngineError::io("write as root of", &target))?;
            }
            let rules = CopyRules {
                owner,
                keeps_kinds: options.no_overwrite_dir_non_dir,
                owners,
                ..CopyRules::default()
            };
            unpack(body, &target, rules)
        };
        let done = blocking(move || with_root_to_write(&view, &scratch, unpack)).await?;
        if let Err(error) = done {
            container.refuse_removed(reference, marked)?;
            return Err(container.explain_running_error(reference, error).await);
        }
        container.publish_event("extract-to-dir", BTreeMap::new());
        Ok(())
    }

    fn view_to_write(&self, container: &Container) -> Result<RootView> {
        let state = container.state();
        if state.running && state.pid > 0 {
            return Ok(RootView::Running(state.pid));
        }
        let mut lower = self.images.root_layers(container)?;
        lower.remove(0);
        let root = RootView::Writable {
            lower,
            dir: container.dir.clone(),
        };
        Ok(self.with_bound(container, root))
    }
}

/// What Docker says where a mount may not be written.
const READ_ONLY_MOUNT: &str = "mounted volume is marked read-only";

/// Refuses to write to a read-only root or mount at `path`. If a link leads to another one, the kernel
/// refuses.
fn refuse_read_only(record: &crate::record::Record, path: &str) -> Result<()> {
    let inside = |target: &str| {
        path == target
            || path
                .strip_prefix(target)
                .is_some_and(|rest| rest.starts_with('/'))
    };
    let mount = record
        .mounts
        .iter()
        .filter(|mount| inside(&mount.point.destination))
        .max_by_key(|mount| mount.point.destination.len());
    match mount {
        Some(mount) if !mount.point.rw => Err(EngineError::not_allowed(READ_ONLY_MOUNT)),
        None if record.host_config.readonly_rootfs => Err(EngineError::not_allowed(
            "container rootfs is marked read-only",
        )),
        _ => Ok(()),
    }
}

/// Unpacks below `target`, within the root that the thread has.
fn unpack(body: impl Read, target: &Path, rules: CopyRules) -> Result<()> {
    let wrong = |why: &dyn std::fmt::Display| {
        EngineError::invalid(format!("Error processing tar file: {why}"))
    };
    let body = decompressed(body).map_err(|error| wrong(&error))?;
    apply_copy(target, rules, body).map_err(|refusal| match refusal {
        UnpackError::Io(_, error) if error.kind() == std::io::ErrorKind::ReadOnlyFilesystem => {
            EngineError::not_allowed(READ_ONLY_MOUNT)
        }
        UnpackError::Overwrite(_, why) => EngineError::invalid(why),
        refusal => wrong(&refusal),
    })
}
