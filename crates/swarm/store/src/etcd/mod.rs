//! The raft log and the snapshots of a dockerd manager: etcd's files, encrypted by SwarmKit. Read and written whole,
//! for a manager that moves from one program to the other. `docs/internals/adopt-swarm.md` shows the format.
//!
//! ```text
//! raft/wal-v3-encrypted/<number 16 hex>-<first index 16 hex>.wal     `segment`, `wal`
//! raft/snap-v3-encrypted/<term 16 hex>-<index 16 hex>.snap           `snapshot_file`
//! ```

mod sealed;
pub(crate) mod segment;
mod snapshot_file;
mod sum;
#[cfg(test)]
mod tests;
pub(crate) mod wal;

use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use skep_objects::raftpb::Snapshot;

pub use self::sealed::SealError;
use self::wal::Replay;
use crate::member_log::{MemberLog, RandomBytes};
use crate::seal::{Dek, DekSet};

const LOG_DIR: &str = "wal-v3-encrypted";
/// The name of a log's first file: its number and first index.
const FIRST_FILE: &str = "0000000000000000-0000000000000000.wal";
const SNAPSHOT_DIR: &str = "snap-v3-encrypted";

/// A file, and the two numbers in its name.
type NumberedFile = ((u64, u64), PathBuf);

/// Why dockerd's files cannot be used. They were not changed.
#[derive(Debug, thiserror::Error)]
pub enum EtcdError {
    /// The disk operation failed.
    #[error("{action} {path}: {source}")]
    Disk {
        /// The operation.
        action: &'static str,
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// Acknowledged data is damaged, so that dockerd would not start with it either.
    #[error("{path} is damaged at byte {offset}: {what}")]
    Damaged {
        path: PathBuf,
        /// The position of the damaged record.
        offset: usize,
        /// The damage.
        what: String,
    },
    /// The files contradict each other.
    #[error("the raft log in {path} cannot be read: {what}")]
    Inconsistent {
        path: PathBuf,
        /// The contradiction.
        what: String,
    },
    /// An entry or a snapshot cannot be decrypted.
    #[error("{what} in {path}: {source}")]
    Sealed {
        path: PathBuf,
        /// The entry or the snapshot.
        what: String,
        /// The cause.
        source: SealError,
    },
}

/// Reads the files of a stopped manager in its `raft` directory. `None` if there is no log.
pub fn read(dir: &Path, keys: &DekSet) -> Result<Option<MemberLog>, EtcdError> {
    let snapshot = newest_snapshot(&dir.join(SNAPSHOT_DIR), keys)?;
    let place = snapshot
        .as_ref()
        .and_then(|snapshot| snapshot.metadata.as_ref());
    let index = place.map_or(0, |place| place.index());
    let log_dir = dir.join(LOG_DIR);
    let replay = replay(&log_dir, index)?;
    let Some(identity) = replay.identity.clone() else {
        return Ok(None);
    };
    let hard_state = replay.hard_state;
    let entries = replay.entries(index, keys);
    let entries = entries.map_err(|(index, source)| EtcdError::Sealed {
        path: log_dir.clone(),
        what: format!("entry {index}"),
        source,
    })?;
    let whole = MemberLog::assemble(identity, hard_state, snapshot, entries);
    let inconsistent = |what| EtcdError::Inconsistent {
        path: log_dir,
        what,
    };
    whole.map(Some).map_err(inconsistent)
}

/// The newest snapshot that was written completely.
fn newest_snapshot(dir: &Path, keys: &DekSet) -> Result<Option<Snapshot>, EtcdError> {
    for (_, path) in files(dir, ".snap")?.into_iter().rev() {
        let bytes = fs::read(&path).map_err(disk("read", &path))?;
        match snapshot_file::read(&bytes, keys) {
            None => {}
            Some(Ok(snapshot)) => return Ok(Some(snapshot)),
            Some(Err(source)) => {
                let what = "the snapshot".to_owned();
                return Err(EtcdError::Sealed { path, what, source });
            }
        }
    }
    Ok(None)
}

/// Reads the log, starting at the file that has the entry after `index`.
fn replay(dir: &Path, index: u64) -> Result<Replay, EtcdError> {
    let files = files(dir, ".wal")?;
    let is_needed = |(_, first): &(u64, u64)| *first <= index;
    let begin = files.iter().rposition(|(name, _)| is_needed(name));
    let files = &files[begin.unwrap_or_default()..];
    let (mut replay, mut sum) = (Replay::default(), None);
    for (n, ((number, _), path)) in files.iter().enumerate() {
        let damaged = |offset, what: &dyn ToString| EtcdError::Damaged {
            path: path.clone(),
            offset,
            what: what.to_string(),
        };
        if *number != files[0].0.0 + n as u64 {
            return Err(damaged(0, &"the file before it is missing"));
        }
        let bytes = fs::read(path).map_err(disk("read", path))?;
        let segment = segment::read(&bytes, &mut sum);
        let segment = segment.map_err(|damage| damaged(damage.offset, &damage.what))?;
        if let Some(offset) = segment.torn_at.filter(|_| n + 1 < files.len()) {
            return Err(damaged(offset, &"it is truncated, and later files exist"));
        }
        for record in &segment.records {
            replay.take(record).map_err(|error| damaged(0, &error))?;
        }
    }
    Ok(replay)
}

/// The files whose names are two numbers and this suffix, in the order of the numbers.
fn files(dir: &Path, ending: &str) -> Result<Vec<NumberedFile>, EtcdError> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(disk("list", dir))?,
    };
    let mut files = Vec::new();
    for entry in entries {
        let entry = entry.map_err(disk("list", dir))?;
        let name = entry.file_name();
        let numbers = name.to_str().and_then(|name| numbers_of(name, ending));
        files.extend(numbers.map(|numbers| (numbers, entry.path())));
    }
    files.sort();
    Ok(files)
}

fn numbers_of(name: &str, ending: &str) -> Option<(u64, u64)> {
    let (first, second) = name.strip_suffix(ending)?.split_once('-')?;
    let number = |digits: &str| u64::from_str_radix(digits, 16).ok();
    Some((number(first)?, number(second)?))
}

/// Writes the files of a manager into its `raft` directory, which has none. They are durable when this returns.
pub fn write(
    log: &MemberLog,
    dir: &Path,
    key: &Dek,
    random: RandomBytes<'_>,
) -> Result<(), EtcdError> {
    let (log_dir, snapshot_dir) = (dir.join(LOG_DIR), dir.join(SNAPSHOT_DIR));
    for dir in [&log_dir, &snapshot_dir] {
        let mut private = fs::DirBuilder::new();
        private.recursive(true).mode(0o700);
        private.create(dir).map_err(disk("create", dir))?;
    }
    let place = |snapshot: &Snapshot| {
        let place = snapshot.metadata.as_ref();
        place.map_or((0, 0), |place| (place.term(), place.index()))
    };
    if let Some(snapshot) = &log.snapshot {
        let (term, index) = place(snapshot);
        let path = snapshot_dir.join(format!("{term:016x}-{index:016x}.snap"));
        put(&path, &snapshot_file::write(snapshot, key, random))?;
    }
    let path = log_dir.join(FIRST_FILE);
    put(&path, &wal::write(log, key, random))?;
    for dir in [&log_dir, &snapshot_dir, &dir.to_path_buf()] {
        let synced = fs::File::open(dir).and_then(|dir| dir.sync_all());
        synced.map_err(disk("sync", dir))?;
    }
    Ok(())
}

fn put(path: &Path, bytes: &[u8]) -> Result<(), EtcdError> {
    let mut options = fs::OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(path).map_err(disk("create", path))?;
    let written = file.write_all(bytes).and_then(|()| file.sync_all());
    written.map_err(disk("write", path))
}

fn disk(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> EtcdError {
    let path = path.to_owned();
    move |source| EtcdError::Disk {
        action,
        path,
        source,
    }
}
