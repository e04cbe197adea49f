//! Repository locks. Old data may only be removed while no other process reads or writes.
//!
//! The locks are restic's, so both programs respect each other's. A stale lock of a killed process is ignored, and the
//! next process removes it. So a process can lose its lock, after a pause or through a wrong clock, and has to verify
//! it before each step that depends on it.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::Repository;
use crate::error::{BackupError, Result};
use crate::format::timestamp::Timestamp;
use crate::progress::Progress;
use crate::store::FileKind;

/// How often a held lock is renewed.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// A lock that was not renewed for this long is stale.
const STALE_SECONDS: i64 = 30 * 60;
/// The holder gives up a lock that was not renewed for so long: before others take it for stale, with a margin for clocks.
const EXPIRY_SECONDS: i64 = 22 * 60;
/// How long to wait for an exclusive lock to be released: until that of a dead host is stale.
const WAIT_TIMEOUT: Duration = Duration::from_secs(STALE_SECONDS.unsigned_abs() + 2 * 60);
/// A store does not notify anyone when a file is removed.
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// How long two locks that are written at the same time may be invisible to each other.
const SETTLE_DELAY: Duration = Duration::from_millis(200);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LockKind {
    /// Shared with other processes that read or add data.
    Shared,
    /// For pruning unused data.
    Alone,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct LockFile {
    time: Timestamp,
    exclusive: bool,
    hostname: String,
    username: String,
    pid: u32,
    #[serde(default)]
    uid: u32,
    #[serde(default)]
    gid: u32,
}

impl LockFile {
    fn own(kind: LockKind) -> Self {
        Self {
            time: Timestamp::now(),
            exclusive: kind == LockKind::Alone,
            hostname: crate::host_name(),
            username: "root".to_owned(),
            pid: std::process::id(),
            uid: 0,
            gid: 0,
        }
    }

    fn is_left_over(&self) -> bool {
        let age = Timestamp::now().seconds() - self.time.seconds();
        let process = format!("/proc/{}", self.pid);
        let is_gone =
            self.hostname == crate::host_name() && !std::path::Path::new(&process).exists();
        age > STALE_SECONDS || is_gone
    }
}

/// A lock that is held until it is dropped.
#[derive(Debug)]
pub(crate) struct Lock {
    held: Arc<Held>,
    end: Option<Sender<()>>,
    refresher: Option<JoinHandle<()>>,
}

/// What the holder shares with the thread that renews the lock.
#[derive(Debug)]
struct Held {
    repository: Arc<Repository>,
    kind: LockKind,
    /// The name of the lock file. Locked while a renewal replaces the file.
    name: Mutex<String>,
    /// Unix time of the last renewal; zero once the lock is lost. Not monotonic time, which stops while a host sleeps.
    renewed: AtomicI64,
}

impl Held {
    fn check(&self, now: Timestamp) -> Result<()> {
        match now.seconds() - self.renewed.load(Ordering::Relaxed) > EXPIRY_SECONDS {
            true => Err(self.lose()),
            false => Ok(()),
        }
    }

    fn verify(&self, name: &str) -> Result<()> {
        match self.repository.read_json::<LockFile>(FileKind::Lock, name) {
            Err(error) if error.is_not_found() => Err(self.lose()),
            read => read.and_then(|_| self.check(Timestamp::now())),
        }
    }

    fn lose(&self) -> BackupError {
        self.renewed.store(0, Ordering::Relaxed);
        BackupError::LockLost(self.repository.destination().to_string())
    }

    /// Replaces the lock file. The old one must still exist after the new one is written: otherwise another process may
    /// have locked the repository in between.
    fn renew(&self) -> Result<()> {
        let mut name = self.name.lock();
        let file = LockFile::own(self.kind);
        self.check(file.time)?;
        let next = self.repository.write_json(FileKind::Lock, &file)?;
        let mut spare = next.to_string();
        let verified = self.verify(&name);
        if verified.is_ok() {
            let renew = |before| (before != 0).then_some(file.time.seconds());
            let order = Ordering::Relaxed;
            let _ = self.renewed.try_update(order, order, renew);
            std::mem::swap(&mut *name, &mut spare);
        }
        verified.and(self.repository.remove(FileKind::Lock, &spare))
    }
}

impl Lock {
    /// A shared lock waits for an exclusive one to be released. An exclusive lock does not wait.
    pub(crate) fn take(
        repository: &Arc<Repository>,
        kind: LockKind,
        progress: &Progress,
    ) -> Result<Self> {
        Self::take_within(repository, kind, WAIT_TIMEOUT, progress)
    }

    fn take_within(
        repository: &Arc<Repository>,
        kind: LockKind,
        timeout: Duration,
        progress: &Progress,
    ) -> Result<Self> {
        let start = Instant::now();
        let (name, time) = loop {
            let refused = match others(repository, kind, "")? {
                Some(by) => by,
                None => {
                    let file = LockFile::own(kind);
                    let name = repository.write_json(FileKind::Lock, &file)?.to_string();
                    std::thread::sleep(SETTLE_DELAY);
                    match others(repository, kind, &name) {
                        Ok(None) => break (name, file.time),
                        seen => {
                            repository.remove(FileKind::Lock, &name)?;
                            match seen? {
                                Some(by) => by,
                                None => continue,
                            }
                        }
                    }
                }
            };
            if kind == LockKind::Alone || start.elapsed() >= timeout {
                return Err(BackupError::Locked {
                    destination: repository.destination().to_string(),
                    by: refused,
                });
            }
            *progress.blocked_by.lock() = Some(refused);
            progress.check()?;
            std::thread::sleep(RETRY_DELAY);
        };
        let (end, ended) = channel();
        let held = Arc::new(Held {
            repository: repository.clone(),
            kind,
            name: Mutex::new(name),
            renewed: AtomicI64::new(time.seconds()),
        });
        let shared = held.clone();
        let keep = move || {
            while ended.recv_timeout(REFRESH_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                // It is tried again until the lock expires, which fails the holder's next check.
                let _ = shared.renew();
            }
            // A lock that is left behind soon becomes stale.
            let _ = shared
                .repository
                .remove(FileKind::Lock, &shared.name.lock());
        };
        Ok(Self {
            held,
            end: Some(end),
            refresher: Some(std::thread::spawn(keep)),
        })
    }

    /// A shared lock, or none if the storage takes no writes. A reader verifies every blob, so a prune beside it can
    /// only make it fail.
    pub(crate) fn take_to_read(
        repository: &Arc<Repository>,
        progress: &Progress,
    ) -> Result<Option<Self>> {
        match Self::take(repository, LockKind::Shared, progress) {
            Err(BackupError::Store {
                action: "write" | "remove",
                ..
            }) => Ok(None),
            taken => taken.map(Some),
        }
    }

    /// Like [`Self::take_to_read`], but no other lock prevents a restore. A check would report a prune's work as damage.
    pub(crate) fn take_to_restore(
        repository: &Arc<Repository>,
        timeout: Duration,
        progress: &Progress,
    ) -> Result<Option<Self>> {
        match Self::take_within(repository, LockKind::Shared, timeout, progress) {
            Err(
                BackupError::Locked { .. }
                | BackupError::UnreadableLock(_)
                | BackupError::Store {
                    action: "write" | "remove",
                    ..
                },
            ) => Ok(None),
            taken => taken.map(Some),
        }
    }

    /// Fails if the lock has expired, or is known to be gone. Sends no request.
    pub(crate) fn check(&self) -> Result<()> {
        self.held.check(Timestamp::now())
    }

    /// Fails unless the lock has been held without a gap until now.
    pub(crate) fn verify(&self) -> Result<()> {
        self.held.verify(&self.held.name.lock())
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        self.end.take();
        if let Some(refresher) = self.refresher.take() {
            let _ = refresher.join();
        }
    }
}

/// Finds the owner of a conflicting lock. Removes stale locks.
fn others(repository: &Repository, kind: LockKind, own: &str) -> Result<Option<String>> {
    let (start, mut gone) = (Instant::now(), HashSet::new());
    'listing: loop {
        let listed = repository.list(FileKind::Lock)?;
        if !own.is_empty() && !listed.iter().any(|(name, _)| name == own) {
            return Err(repository.not_listed(FileKind::Lock, own));
        }
        for (name, size) in listed.into_iter().filter(|(name, _)| name != own) {
            let lock = match repository.read_json::<LockFile>(FileKind::Lock, &name) {
                // Released, or renewed under a name that this listing lacks.
                Err(error)
                    if error.is_not_found()
                        && start.elapsed() < WAIT_TIMEOUT
                        && gone.insert(name.clone()) =>
                {
                    continue 'listing;
                }
                // An upload that has not finished. Its writer has yet to look for other locks.
                Err(BackupError::Damaged { .. }) if size == 0 => continue,
                read => read.map_err(|error| BackupError::UnreadableLock(Box::new(error)))?,
            };
            let conflicts = lock.exclusive || kind == LockKind::Alone;
            if lock.is_left_over() {
                // The key may lack the permission to delete. But only the removal stops a holder that is still alive.
                let removed = repository.remove(FileKind::Lock, &name);
                if conflicts {
                    removed?;
                }
            } else if conflicts {
                let LockFile {
                    hostname,
                    pid,
                    time,
                    ..
                } = lock;
                return Ok(Some(format!("process {pid} on {hostname} since {time}")));
            }
        }
        return Ok(None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::destination::{Credentials, Destination};

    #[test]
    fn a_lock_that_has_expired_or_is_gone_is_not_renewed() {
        let dir = tempfile::tempdir().unwrap();
        let destination = Destination::parse(&dir.path().display().to_string()).unwrap();
        let credentials = Credentials::of([("RESTIC_PASSWORD".to_owned(), "secret".to_owned())]);
        let repository = Arc::new(
            Repository::open_or_create(&destination, &credentials)
                .unwrap()
                .0,
        );
        let files = || repository.list(FileKind::Lock).unwrap();
        let is_lost = |result| matches!(result, Err(BackupError::LockLost(_)));

        let lock = Lock::take(&repository, LockKind::Shared, &Progress::default()).unwrap();
        let first = files();
        lock.held.renew().unwrap();
        lock.verify().unwrap();
        assert!(files().len() == 1 && files() != first);
        repository.remove(FileKind::Lock, &files()[0].0).unwrap();
        assert!(is_lost(lock.held.renew()) && is_lost(lock.check()) && is_lost(lock.verify()));
        assert_eq!(files(), []);

        let lock = Lock::take(&repository, LockKind::Alone, &Progress::default()).unwrap();
        let later = |seconds| Timestamp::of(Timestamp::now().seconds() + seconds, 0);
        lock.held.check(later(EXPIRY_SECONDS / 2)).unwrap();
        assert!(is_lost(lock.held.check(later(STALE_SECONDS))));
        assert!(is_lost(lock.held.renew()) && is_lost(lock.verify()));
    }
}
