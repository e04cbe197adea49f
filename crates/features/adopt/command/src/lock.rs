//! The lock that allows one `skep adopt` per host at a time. A second one would start daemons that the first has
//! stopped, and do or undo the same steps.

use std::fs::File;
use std::path::Path;
use std::time::{Duration, Instant};

use rustix::fs::{FlockOperation, flock};
use skep_files::FileError;

use crate::error::{AdoptError, Result};

/// How long a killed process may take to release the lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Locks the folder of skep's socket until the file is dropped or the process exits.
pub(crate) fn take(socket: &Path) -> Result<File> {
    let folder = socket.parent().unwrap_or(Path::new("/"));
    std::fs::create_dir_all(folder).map_err(FileError::on("create", folder))?;
    let file = File::open(folder).map_err(FileError::on("open", folder))?;
    let begun = Instant::now();
    while !is_ours(&file) {
        if begun.elapsed() > LOCK_TIMEOUT {
            return Err(AdoptError::Refused(
                "Another `skep adopt` is running on this host: wait for it to finish".to_owned(),
            ));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(file)
}

fn is_ours(folder: &File) -> bool {
    flock(folder, FlockOperation::NonBlockingLockExclusive).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_run_gets_the_lock_only_after_the_first_has_ended() {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("run/skep.sock");
        let first = take(&socket).unwrap();
        let second = File::open(dir.path().join("run")).unwrap();
        assert!(!is_ours(&second));
        drop(first);
        assert!(is_ours(&second));
    }
}
