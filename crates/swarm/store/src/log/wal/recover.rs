//! Reads the log that an earlier process has written.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Log, RecoveredLog, Salts, WriteSizes, disk_error, sequence_of};
use crate::disk::Disk;
use crate::log::LogError;
use crate::log::frame::FileKind;
use crate::log::segment::{self, corrupt};
use crate::seal::DekSet;

impl Log {
    /// Reads the log and truncates a torn tail. The caller must call [`Log::roll`] next.
    pub(crate) fn recover(
        disk: Arc<dyn Disk>,
        keys: DekSet,
        salts: Salts,
        sizes: WriteSizes,
    ) -> Result<(Log, RecoveredLog), LogError> {
        let names = disk.list().map_err(disk_error(disk.as_ref(), "list", ""))?;
        let names: Vec<&String> = names
            .iter()
            .filter(|name| sequence_of(name).is_some())
            .collect();
        let mut recovered = RecoveredLog::default();
        let mut segments = BTreeMap::new();
        for (n, name) in names.iter().enumerate() {
            let bytes = disk
                .read(name)
                .map_err(disk_error(disk.as_ref(), "read", name))?;
            let path = disk.describe(name);
            let is_last = n + 1 == names.len();
            let Some(segment) = segment::read(&path, FileKind::Log, &bytes, &keys)? else {
                if !is_last {
                    return Err(corrupt(&path, 0, "it has no header"));
                }
                disk.remove(name)
                    .map_err(disk_error(disk.as_ref(), "remove", name))?;
                continue;
            };
            if Some(segment.sequence) != sequence_of(name) {
                return Err(corrupt(
                    &path,
                    16,
                    "its number does not match its file name",
                ));
            }
            if segment.torn && !is_last {
                return Err(corrupt(
                    &path,
                    segment.len,
                    "it is torn, and later segments exist",
                ));
            }
            if bytes.len() > segment.len {
                let len = segment.len as u64;
                disk.truncate(name, len)
                    .map_err(disk_error(disk.as_ref(), "truncate", name))?;
            }
            // The last process may have been killed between a write and its sync. These bytes must
            // be durable before anything is built on them or other members hear of them.
            disk.sync(name)
                .map_err(disk_error(disk.as_ref(), "sync", name))?;
            let highest = recovered.replay(&path, &segment)?;
            segments.insert(segment.sequence, highest);
        }
        // The same for the names of the segments and of a snapshot.
        disk.sync_names().map_err(disk_error(
            disk.as_ref(),
            "sync the directory of",
            "the log",
        ))?;
        Ok((
            Log {
                disk,
                keys,
                salts,
                sizes,
                current: None,
                segments,
            },
            recovered,
        ))
    }
}
