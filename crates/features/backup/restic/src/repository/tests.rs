//! A repository that somebody else changes while it is read.

use std::io;
use std::sync::OnceLock;

use serde_json::json;

use super::*;

/// Just after backups were first listed, a schedule makes the next one and removes those.
#[derive(Debug)]
struct Overtaken {
    other: Repository,
    first_list: OnceLock<Vec<(String, u64)>>,
    /// The store goes on listing what it does not give.
    is_stuck: bool,
}

fn add_snapshot(repository: &Repository) -> Id {
    let snapshot = json!({"time": "2026-01-01T00:00:00Z", "tree": Id::of(b""), "paths": ["/db"]});
    let written = repository.write_json(FileKind::Snapshot, &snapshot);
    written.unwrap()
}

impl Store for Overtaken {
    fn prepare(&self) -> io::Result<()> {
        self.other.store.prepare()
    }

    fn list(&self, kind: FileKind) -> io::Result<Vec<(String, u64)>> {
        let listed = self.other.store.list(kind)?;
        if kind == FileKind::Snapshot && self.first_list.set(listed.clone()).is_ok() {
            add_snapshot(&self.other);
            for (name, _) in &listed {
                self.remove(kind, name)?;
            }
        }
        let stuck = self
            .first_list
            .get()
            .filter(|_| self.is_stuck && kind == FileKind::Snapshot);
        Ok(stuck.cloned().unwrap_or(listed))
    }

    fn read(&self, kind: FileKind, name: &str, part: Option<Range<u64>>) -> io::Result<Vec<u8>> {
        self.other.store.read(kind, name, part)
    }

    fn write(&self, kind: FileKind, name: &str, content: &[u8]) -> io::Result<()> {
        self.other.store.write(kind, name, content)
    }

    fn create_config(&self, content: &[u8]) -> io::Result<()> {
        self.other.store.create_config(content)
    }

    fn remove(&self, kind: FileKind, name: &str) -> io::Result<()> {
        self.other.store.remove(kind, name)
    }
}

/// The backup that was there first, and what a reader finds who is overtaken.
fn read_overtaken(is_stuck: bool) -> (Id, Result<Vec<Snapshot>>) {
    let dir = tempfile::tempdir().unwrap();
    let destination = Destination::parse(&dir.path().display().to_string()).unwrap();
    let credentials = Credentials::of([("RESTIC_PASSWORD".to_owned(), "secret".to_owned())]);
    let (other, _) = Repository::open_or_create(&destination, &credentials).unwrap();
    let old = add_snapshot(&other);
    let store = Overtaken {
        other,
        first_list: OnceLock::new(),
        is_stuck,
    };
    let repository = Repository::open_in(Box::new(store), &destination, "secret").unwrap();
    (old, Snapshot::all(&repository))
}

#[test]
fn a_backup_that_is_removed_while_all_are_read_gives_way_to_the_next() {
    let (old, all) = read_overtaken(false);
    let all = all.unwrap();
    assert_eq!(all.len(), 1);
    assert_ne!(all[0].id, old);
}

#[test]
fn a_backup_that_stays_listed_and_cannot_be_read_is_an_error() {
    let (old, all) = read_overtaken(true);
    let error = all.unwrap_err().to_string();
    assert!(error.contains(&format!("read snapshots/{old}")), "{error}");
}

#[test]
fn no_repository_is_created_beside_a_key_without_a_config() {
    let dir = tempfile::tempdir().unwrap();
    let destination = Destination::parse(&dir.path().display().to_string()).unwrap();
    let store = store::open(&destination, &Credentials::default()).unwrap();
    store.prepare().unwrap();
    store.write(FileKind::Key, "other", b"key").unwrap();
    let creation = Creation {
        store: &*store,
        destination: &destination,
    };
    let created = creation.run("secret", std::time::Duration::ZERO);
    assert!(matches!(created, Err(BackupError::CreationUnfinished(_))));
    assert_eq!(store.list(FileKind::Key).unwrap(), [("other".into(), 3)]);
    assert!(!dir.path().join("config").exists());

    store.create_config(b"first").unwrap();
    store.create_config(b"second").unwrap_err();
    assert_eq!(store.read(FileKind::Config, "", None).unwrap(), b"first");
}
