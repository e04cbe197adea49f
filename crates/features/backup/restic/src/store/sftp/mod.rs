//! A folder of another host, over SSH. The host's own `ssh` makes the connection, with root's keys and known hosts, as
//! restic does it.

mod connection;
mod packet;

use std::io;
use std::ops::Range;
use std::path::PathBuf;

use parking_lot::Mutex;
use skep_async::Backoff;

use self::connection::Connection;
use super::{FileKind, Store};
use crate::destination::SshFolder;

/// A connection that broke is reopened this many times.
const TRIES: u32 = 5;
const FIRST_PAUSE: std::time::Duration = std::time::Duration::from_millis(500);
const MAX_PAUSE: std::time::Duration = std::time::Duration::from_secs(20);

#[derive(Debug)]
pub(crate) struct Sftp {
    /// `ssh`.
    program: PathBuf,
    folder: SshFolder,
    /// The connections that are currently idle.
    idle: Mutex<Vec<Connection>>,
}

impl Sftp {
    pub(crate) fn new(folder: &SshFolder) -> Self {
        Self::by("ssh".into(), folder)
    }

    fn by(program: PathBuf, folder: &SshFolder) -> Self {
        Self {
            program,
            folder: folder.clone(),
            idle: Mutex::default(),
        }
    }

    /// Does `work` with a connection, and again with another one if that broke.
    fn with<T>(&self, work: impl Fn(&mut Connection) -> io::Result<T>) -> io::Result<T> {
        let mut backoff = Backoff::doubling(FIRST_PAUSE, MAX_PAUSE);
        loop {
            let idle = self.idle.lock().pop();
            let was_idle = idle.is_some();
            let done = match idle {
                Some(connection) => Ok(connection),
                None => Connection::open(&self.program, &self.folder),
            }
            .and_then(|mut connection| {
                let done = work(&mut connection);
                let done = done.map_err(|error| connection.explain(error));
                if !connection.is_broken() {
                    self.idle.lock().push(connection);
                }
                done
            });
            match done {
                // What the other host says of a file.
                Err(error) if connection::is_lost(&error) && backoff.attempts() + 1 < TRIES => {
                    if !was_idle {
                        std::thread::sleep(backoff.next_delay());
                    }
                }
                done => return done,
            }
        }
    }

    fn path(&self, below: &str) -> String {
        format!("{}/{below}", self.folder.path.trim_end_matches('/'))
    }
}

impl Store for Sftp {
    fn prepare(&self) -> io::Result<()> {
        self.with(|connection| {
            let root = self.folder.path.trim_end_matches('/');
            // Those above it, too.
            let ends = root
                .match_indices('/')
                .map(|(at, _)| at)
                .filter(|at| *at > 0);
            for end in ends.chain([root.len()]) {
                connection.make_folder(&root[..end])?;
            }
            for kind in FileKind::FOLDERS {
                connection.make_folder(&self.path(kind.folder()))?;
            }
            (0..=255_u8).try_for_each(|byte| {
                connection.make_folder(&self.path(&format!("data/{byte:02x}")))
            })
        })
    }

    fn list(&self, kind: FileKind) -> io::Result<Vec<(String, u64)>> {
        self.with(|connection| {
            let root = self.path(kind.folder());
            if kind != FileKind::Pack {
                return connection.list(&root).map(files);
            }
            let mut all = Vec::new();
            for folder in connection.list(&root)? {
                if folder.is_folder {
                    let path = format!("{root}/{}", folder.name);
                    all.extend(files(connection.list(&path)?));
                }
            }
            Ok(all)
        })
    }

    fn read(&self, kind: FileKind, name: &str, part: Option<Range<u64>>) -> io::Result<Vec<u8>> {
        let path = self.path(&kind.path(name));
        self.with(|connection| connection.read(&path, part.clone()))
    }

    fn write(&self, kind: FileKind, name: &str, content: &[u8]) -> io::Result<()> {
        let path = self.path(&kind.path(name));
        self.with(|connection| connection.write(&path, content))
    }

    fn create_config(&self, content: &[u8]) -> io::Result<()> {
        let path = self.path(&FileKind::Config.path(""));
        self.with(|connection| connection.create(&path, content))
    }

    fn remove(&self, kind: FileKind, name: &str) -> io::Result<()> {
        let path = self.path(&kind.path(name));
        self.with(|connection| connection.remove(&path))
    }
}

/// Others have temporary files there, with a dot in their names.
fn files(entries: Vec<packet::Entry>) -> Vec<(String, u64)> {
    let is_file = |entry: &packet::Entry| !entry.is_folder && !entry.name.contains('.');
    let files = entries.into_iter().filter(is_file);
    files.map(|entry| (entry.name, entry.size)).collect()
}

/// For the fuzzer.
pub(super) fn read_packet(bytes: &[u8]) {
    let _ = packet::read_answer(bytes);
    let _ = packet::read_version(bytes);
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    /// With OpenSSH's own server, but without a connection before it.
    #[test]
    fn files_go_to_a_server_and_come_back() {
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("ssh");
        fs::write(&program, "#!/bin/sh\nexec /usr/lib/openssh/sftp-server\n").unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o700)).unwrap();
        let folder = SshFolder {
            host: "nas".to_owned(),
            port: None,
            path: dir.path().join("a/b").display().to_string(),
        };
        let store = Sftp::by(program, &folder);
        assert_eq!(store.list(FileKind::Pack).unwrap(), []);
        store.prepare().unwrap();
        let content: Vec<u8> = (0..5_000_001_u32).map(|at| (at % 251) as u8).collect();
        let name = "ab".repeat(32);
        store.write(FileKind::Pack, &name, &content).unwrap();
        store.write(FileKind::Pack, &name, &content).unwrap();
        assert!(store.read(FileKind::Pack, &name, None).unwrap() == content);
        let part = store.read(FileKind::Pack, &name, Some(70_000..200_001));
        assert!(part.unwrap() == content[70_000..200_001]);
        let past = store.read(FileKind::Pack, &name, Some(0..5_000_002));
        assert_eq!(past.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        assert_eq!(
            store.list(FileKind::Pack).unwrap(),
            [(name.clone(), 5_000_001)]
        );
        store.create_config(b"first").unwrap();
        store.create_config(b"second").unwrap_err();
        assert_eq!(store.read(FileKind::Config, "", None).unwrap(), b"first");
        assert_eq!(fs::read_dir(&folder.path).unwrap().count(), 6);
        store.remove(FileKind::Pack, &name).unwrap();
        let gone = store.read(FileKind::Pack, &name, None).unwrap_err();
        assert_eq!(gone.kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn errors_of_ssh_are_reported() {
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("ssh");
        let script = "#!/bin/sh\necho 'u@nas: Permission denied (publickey).' >&2; exit 255\n";
        fs::write(&program, script).unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o700)).unwrap();
        let folder = SshFolder {
            host: "u@nas".to_owned(),
            port: Some(22),
            path: "b".to_owned(),
        };
        let error = Sftp::by(program, &folder).list(FileKind::Key).unwrap_err();
        assert_eq!(error.to_string(), "u@nas: Permission denied (publickey).");
    }
}
