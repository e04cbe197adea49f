//! Stores that race, lack features or give incomplete listings.

use std::fs;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Barrier};

use parking_lot::Mutex;

use crate::error::BackupError;
use crate::repository::{Choice, Lock, LockKind, Repository, Snapshot};
use crate::store::{self, FileKind, Store};
use crate::write::{self, NewBackup, Progress};
use crate::{Credentials, Destination, IdMap, prune, read};

#[derive(Debug, Clone, Copy, Default)]
enum ConditionalWrite {
    #[default]
    Honoured,
    Ignored,
    Refused,
}

#[derive(Debug, Default)]
struct Faults {
    conditional_write: ConditionalWrite,
    denies_removal: bool,
    config_writes: AtomicUsize,
    /// Each store's first key is written together with those of the others.
    collision: Option<Barrier>,
    /// The next listing of this kind lacks the file with this name.
    omitted: Mutex<Option<(FileKind, String)>>,
    /// Every listing lacks the file with this name.
    hidden: Mutex<Option<String>>,
}

#[derive(Debug)]
struct Faulty {
    folder: Box<dyn Store>,
    faults: Arc<Faults>,
    key_writes: AtomicUsize,
}

impl Store for Faulty {
    fn prepare(&self) -> io::Result<()> {
        self.folder.prepare()
    }

    fn list(&self, kind: FileKind) -> io::Result<Vec<(String, u64)>> {
        let mut files = self.folder.list(kind)?;
        if let Some((_, omitted)) = self.faults.omitted.lock().take_if(|it| it.0 == kind) {
            files.retain(|(name, _)| *name != omitted);
        }
        let hidden = self.faults.hidden.lock();
        files.retain(|(name, _)| Some(name) != hidden.as_ref());
        Ok(files)
    }

    fn read(&self, kind: FileKind, name: &str, part: Option<Range<u64>>) -> io::Result<Vec<u8>> {
        self.folder.read(kind, name, part)
    }

    fn write(&self, kind: FileKind, name: &str, content: &[u8]) -> io::Result<()> {
        if kind == FileKind::Config {
            self.faults.config_writes.fetch_add(1, Ordering::SeqCst);
        }
        let is_first = kind == FileKind::Key && self.key_writes.fetch_add(1, Ordering::SeqCst) == 0;
        let collision = self.faults.collision.as_ref().filter(|_| is_first);
        collision.map(Barrier::wait);
        let written = self.folder.write(kind, name, content);
        collision.map(Barrier::wait);
        written
    }

    fn create_config(&self, content: &[u8]) -> io::Result<()> {
        match self.faults.conditional_write {
            ConditionalWrite::Honoured => {
                self.faults.config_writes.fetch_add(1, Ordering::SeqCst);
                self.folder.create_config(content)
            }
            ConditionalWrite::Ignored => self.write(FileKind::Config, "", content),
            ConditionalWrite::Refused => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    fn remove(&self, kind: FileKind, name: &str) -> io::Result<()> {
        if self.faults.denies_removal {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        self.folder.remove(kind, name)
    }
}

fn create(dir: &Path, faults: &Arc<Faults>) -> (Arc<Repository>, bool) {
    let destination = Destination::parse(&dir.join("repository").display().to_string()).unwrap();
    let store = Faulty {
        folder: store::open(&destination, &Credentials::default()).unwrap(),
        faults: faults.clone(),
        key_writes: AtomicUsize::new(0),
    };
    let (repository, is_own) =
        Repository::create_in(Box::new(store), &destination, "secret").unwrap();
    (Arc::new(repository), is_own)
}

/// Backs up a volume with a file for each text.
fn back_up(repository: &Arc<Repository>, dir: &Path, name: &str, texts: &[&str]) -> Snapshot {
    let folder = dir.join(name);
    fs::create_dir_all(&folder).unwrap();
    for (number, text) in texts.iter().enumerate() {
        fs::write(folder.join(number.to_string()), text).unwrap();
    }
    let source = NewBackup {
        folder,
        volume: name.to_owned(),
        local_id: "1".to_owned(),
        ..NewBackup::default()
    };
    let (mut no_dump, progress) = (std::io::empty(), Progress::default());
    let made = write::backup(repository, &source, "host", &mut no_dump, &progress);
    made.unwrap().snapshot
}

fn restored(repository: &Arc<Repository>, snapshot: &Snapshot) -> String {
    let choice = Choice {
        moment: snapshot.id.to_string(),
        ..Choice::default()
    };
    let dir = tempfile::tempdir().unwrap();
    let (into, ids) = (dir.path().join("file"), IdMap::default());
    let progress = Progress::default();
    read::restore(repository, &choice, Path::new("0"), &into, &ids, &progress).unwrap();
    fs::read_to_string(into).unwrap()
}

fn names(repository: &Repository, kind: FileKind) -> Vec<String> {
    let files = repository.list(kind).unwrap().into_iter();
    let mut names: Vec<String> = files.map(|(name, _)| name).collect();
    names.sort();
    names
}

#[test]
fn of_colliding_creators_one_writes_the_config_on_any_store() {
    use ConditionalWrite::{Honoured, Ignored, Refused};
    for conditional_write in [Honoured, Ignored, Refused] {
        let dir = tempfile::tempdir().unwrap();
        let faults = Arc::new(Faults {
            conditional_write,
            collision: Some(Barrier::new(3)),
            ..Faults::default()
        });
        let opened = std::thread::scope(|scope| {
            let creators = [(); 3].map(|()| scope.spawn(|| create(dir.path(), &faults)));
            creators.map(|creator| creator.join().unwrap())
        });
        assert_eq!(faults.config_writes.load(Ordering::SeqCst), 1);
        assert_eq!(opened.iter().filter(|(_, is_own)| *is_own).count(), 1);
        assert!(opened.iter().all(|(it, _)| it.id() == opened[0].0.id()));
        assert_eq!(names(&opened[0].0, FileKind::Key).len(), 1);
    }
}

#[test]
fn a_prune_removes_nothing_if_a_listing_omits_any_one_file() {
    let (dir, faults) = (tempfile::tempdir().unwrap(), Arc::<Faults>::default());
    let (repository, _) = create(dir.path(), &faults);
    // The first index names only data that a later backup needs, and none of its folders.
    let old = back_up(&repository, dir.path(), "one", &["shared"]);
    let other = back_up(&repository, dir.path(), "two", &["shared", "own"]);
    let made = back_up(&repository, dir.path(), "three", &["third"]);
    let prune = || prune::prune(&repository, &made.id.to_string(), &[], &Progress::default());
    let packs = names(&repository, FileKind::Pack);
    for kind in [FileKind::Snapshot, FileKind::Pack, FileKind::Index] {
        if kind == FileKind::Index {
            let old = old.id.to_string();
            repository.remove(FileKind::Snapshot, &old).unwrap();
        }
        for name in names(&repository, kind) {
            *faults.omitted.lock() = Some((kind, name));
            assert!(prune().is_err(), "{kind:?}");
            assert_eq!(names(&repository, FileKind::Pack), packs);
        }
    }
    assert!(prune().unwrap());
    assert_eq!(names(&repository, FileKind::Pack).len(), packs.len() - 1);
    assert_eq!(restored(&repository, &other), "shared");
}

#[test]
fn a_prune_removes_nothing_while_a_snapshot_that_was_listed_before_is_hidden() {
    let (dir, faults) = (tempfile::tempdir().unwrap(), Arc::<Faults>::default());
    let (repository, _) = create(dir.path(), &faults);
    let other = back_up(&repository, dir.path(), "other", &["own"]);
    let made = back_up(&repository, dir.path(), "data", &["text"]);
    let (made, earlier) = (made.id.to_string(), [other.id.to_string()]);
    let prune = || prune::prune(&repository, &made, &earlier, &Progress::default());
    let packs = names(&repository, FileKind::Pack);
    *faults.hidden.lock() = Some(earlier[0].clone());
    let error = prune().unwrap_err().to_string();
    assert!(error.contains("is incomplete: it lacks"), "{error}");
    *faults.hidden.lock() = None;
    assert_eq!(restored(&repository, &other), "own");
    // One that is really gone does not stop the prune.
    repository.remove(FileKind::Snapshot, &earlier[0]).unwrap();
    assert!(prune().unwrap());
    assert!(names(&repository, FileKind::Pack).len() < packs.len());
}

#[test]
fn a_backup_stores_again_what_a_truncated_pack_had() {
    let dir = tempfile::tempdir().unwrap();
    let (repository, _) = create(dir.path(), &Arc::default());
    let first = back_up(&repository, dir.path(), "data", &["text"]);
    for name in names(&repository, FileKind::Pack) {
        let pack = Path::new("repository").join(FileKind::Pack.path(&name));
        fs::write(dir.path().join(pack), "cut").unwrap();
    }
    let second = back_up(&repository, dir.path(), "data", &[]);
    assert_eq!(restored(&repository, &second), "text");
    // The files are unchanged, so this has repaired the first backup too.
    assert_eq!(restored(&repository, &first), "text");
    let made = second.id.to_string();
    assert!(prune::prune(&repository, &made, &[], &Progress::default()).unwrap());
    assert_eq!(restored(&repository, &second), "text");
    assert_eq!(names(&repository, FileKind::Pack).len(), 2);
}

#[test]
fn a_lock_or_folder_entry_that_cannot_be_read_is_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let (repository, _) = create(dir.path(), &Arc::default());
    let lock = dir.path().join("repository/locks").join("ab".repeat(32));
    fs::write(&lock, "damaged").unwrap();
    for kind in [LockKind::Shared, LockKind::Alone] {
        let taken = Lock::take(&repository, kind, &Progress::default());
        assert!(matches!(taken, Err(BackupError::UnreadableLock(_))));
    }
    // An interrupted upload.
    fs::write(&lock, "").unwrap();
    Lock::take(&repository, LockKind::Alone, &Progress::default()).unwrap();

    let snapshot = dir.path().join("repository/snapshots/loop");
    std::os::unix::fs::symlink("loop", snapshot).unwrap();
    repository.list(FileKind::Snapshot).unwrap_err();
}

fn leave_lock(repository: &Repository, time: crate::Timestamp, exclusive: bool) {
    let lock = serde_json::json!({
        "time": time, "exclusive": exclusive, "hostname": "dead host", "username": "", "pid": 1,
    });
    repository.write_json(FileKind::Lock, &lock).unwrap();
}

#[test]
fn a_key_that_cannot_delete_makes_backups_and_leaves_no_exclusive_lock() {
    let dir = tempfile::tempdir().unwrap();
    let faults = Faults {
        denies_removal: true,
        ..Faults::default()
    };
    let (repository, _) = create(dir.path(), &Arc::new(faults));
    leave_lock(&repository, crate::Timestamp::of(1, 0), false);
    Lock::take(&repository, LockKind::Alone, &Progress::default()).unwrap_err();
    assert_eq!(names(&repository, FileKind::Lock).len(), 1);
    let made = back_up(&repository, dir.path(), "data", &["text"]);
    assert_eq!(restored(&repository, &made), "text");
}

#[test]
fn the_lock_of_a_host_that_died_while_pruning_prevents_no_restore() {
    let dir = tempfile::tempdir().unwrap();
    let (repository, _) = create(dir.path(), &Arc::default());
    leave_lock(&repository, crate::Timestamp::now(), true);
    let taken = Lock::take_to_restore(&repository, std::time::Duration::ZERO, &Progress::default());
    assert!(taken.unwrap().is_none());
    assert_eq!(names(&repository, FileKind::Lock).len(), 1);
}
