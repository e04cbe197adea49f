//! Finds out that the primary's disk has failed or hangs, by a small synced write at intervals.
//!
//! A slow round of replication proves nothing: a busy disk may take a minute to sync a large volume.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::time::Duration;

use rustix::io::Errno;

/// In the folder of the volumes' records.
pub(super) const FILE: &str = "probe";
/// The longest time between two probes.
pub(super) const PROBE_PERIOD: Duration = Duration::from_secs(2);
/// A disk that takes longer for a probe hangs. This is the kernel's timeout for a SCSI or NVMe command.
const HANG_TIMEOUT: Duration = Duration::from_secs(30);
/// A disk that answers with errors for this long has failed.
const ERROR_TIMEOUT: Duration = Duration::from_secs(3);

/// The results of the probes. Times are those of the lease's clock.
#[derive(Debug, Default)]
pub(super) struct DiskHealth {
    /// The start of the first probe since the last successful one.
    pub doubted_since: Option<Duration>,
    error: Option<String>,
}

impl DiskHealth {
    pub fn begin_probe(&mut self, now: Duration) {
        self.doubted_since.get_or_insert(now);
    }

    /// Other errors, such as a full disk, leave the primary's data intact.
    pub fn end_probe(&mut self, result: &io::Result<()>) {
        match result.as_ref().map_err(|it| (Errno::from_io_error(it), it)) {
            Err((Some(Errno::IO | Errno::ROFS), error)) => self.error = Some(error.to_string()),
            _ => *self = Self::default(),
        }
    }

    pub fn has_error(&self) -> bool {
        self.error.is_some()
    }

    /// Why the disk counts as lost, if it does.
    pub fn failure(&self, now: Duration) -> Option<String> {
        let waited = now.saturating_sub(self.doubted_since?);
        match &self.error {
            Some(error) => {
                (waited >= ERROR_TIMEOUT).then(|| format!("its disk has failed: {error}"))
            }
            None => (waited >= HANG_TIMEOUT).then(|| "its disk does not respond".to_owned()),
        }
    }
}

/// Overwrites a file of one byte in this folder. Blocks.
pub(super) fn probe(dir: &Path) -> io::Result<()> {
    let mut options = File::options();
    options.write(true).create(true).mode(0o600);
    let file = options.open(dir.join(FILE))?;
    file.write_all_at(&[0], 0)?;
    file.sync_data()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_errors_and_hangs_are_failures() {
        let mut disk = DiskHealth::default();
        disk.begin_probe(Duration::ZERO);
        assert!(disk.failure(ERROR_TIMEOUT).is_none() && disk.failure(HANG_TIMEOUT).is_some());
        disk.end_probe(&Err(Errno::IO.into()));
        disk.begin_probe(PROBE_PERIOD);
        assert!(disk.failure(PROBE_PERIOD).is_none() && disk.failure(ERROR_TIMEOUT).is_some());
        disk.end_probe(&Err(Errno::NOSPC.into()));
        assert_eq!(disk.failure(HANG_TIMEOUT), None);
    }
}
