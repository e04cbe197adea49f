//! Makes backups.

mod changes;
mod content;
mod dump;
mod node;
mod packer;
mod repeat;
mod walk;

use std::fs::File;
use std::io::Read;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, sync_channel};

use parking_lot::Mutex;
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use skep_restic_codec::chunker::Chunker;

use self::changes::changed_since;
use self::content::{ContentError, Window};
use self::walk::{FileJob, Root, Walk, read_failed};
use crate::error::Result;
use crate::format::id::Id;
use crate::format::timestamp::Timestamp;
use crate::format::tree::Node;
use crate::ids::IdMap;
use crate::parallel::THREADS;
use crate::repository::{
    BlobKind, BlobReader, Index, Lock, LockKind, Replicas, Repository, Snapshot, Summary,
    VolumeSnapshot,
};
use crate::store::FileKind;

pub use crate::progress::Progress;
pub(crate) use packer::Packer;
pub(crate) use repeat::repeat;

/// File systems round the times of files down, some to this many seconds.
const TIME_PRECISION_SECONDS: i64 = 2;

/// What to back up.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct NewBackup {
    pub volume: String,
    /// Tells a local volume from earlier ones of its name on this host.
    pub local_id: String,
    /// Stays with a local volume when it is moved or restored.
    pub identity: String,
    pub replicas: Option<Replicas>,
    pub folder: PathBuf,
    pub ids: IdMap,
    /// The repository that was there the last time. Without one, a new one is made where there is none.
    pub repository: Option<String>,
    /// Set if the folder is a snapshot.
    pub snapshot: Option<VolumeSnapshot>,
    /// The option `size` of a volume of the driver `skep` that is not replicated.
    pub image_size: Option<String>,
    /// No schedule has started it.
    pub is_manual: bool,
    /// Set if a dump follows the job on the worker's input.
    pub dump: Option<Dump>,
    /// Whether to look for files that are written to during the backup.
    pub reports_changes: bool,
}

/// How a backup stores its dump.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Dump {
    /// The preset or command that loads it.
    pub load: String,
    /// The folder's files are stored too.
    pub has_files: bool,
}

impl NewBackup {
    fn tags(&self, is_incomplete: bool) -> Vec<String> {
        let mut tags = Snapshot::tags_of(self.replicas.as_ref(), &self.local_id, is_incomplete);
        tags.push(Snapshot::identity_tag(&self.identity));
        tags.extend(self.snapshot.iter().flat_map(|it| it.tags(&self.volume)));
        tags.extend(self.image_size.as_deref().map(Snapshot::image_tag));
        tags.extend(self.is_manual.then(Snapshot::manual_tag));
        tags.extend(self.dump.as_ref().map(|it| Snapshot::load_tag(&it.load)));
        tags
    }
}

/// A backup that was made, and what it lacks.
#[derive(Debug)]
pub(crate) struct Made {
    pub snapshot: Snapshot,
    pub missing: Option<String>,
    /// A file that was written to meanwhile.
    pub changed: Option<String>,
    pub missing_packs: usize,
    /// The ids of the snapshots that were listed when it began.
    pub earlier: Vec<String>,
}

/// Stores a folder as it is now. `dump` is read only if the source has one.
pub(crate) fn backup(
    repository: &Arc<Repository>,
    source: &NewBackup,
    host: &str,
    dump: &mut dyn Read,
    progress: &Progress,
) -> Result<Made> {
    let lock = Lock::take(repository, LockKind::Shared, progress)?;
    let path = format!("/{}", source.volume);
    let all = Snapshot::readable(repository)?.files;
    let is_before = |it: &&Snapshot| it.hostname == host && it.paths == [path.as_str()];
    let before = all.iter().rfind(is_before);
    let (index, missing_packs) = Index::load_stored(repository)?;
    let (packer, reader) = (
        Packer::new(repository, &lock, &index),
        BlobReader::new(repository, &index),
    );
    let time = source.snapshot.as_ref();
    let time = time.map_or_else(Timestamp::now, |it| it.time);
    let storing = Storing {
        chunker: Chunker::new(repository.polynomial()?),
        packer: &packer,
        index: &index,
        ids: &source.ids,
        progress,
        // Earlier releases have not synced the folder first.
        settled_before: before
            .filter(|it| it.tagged_identity().is_some())
            .map(|it| it.time.seconds() - TIME_PRECISION_SECONDS),
    };
    let root = Root {
        name: &source.volume,
        before: before.map(|it| it.tree),
        has_files: source.dump.as_ref().is_none_or(|it| it.has_files),
        dump: match source.dump {
            Some(_) => Some(dump::store(dump, &storing.chunker, &packer, progress)?),
            None => None,
        },
    };
    let folder = open_source(source, root.has_files)?;
    let tree = storing.run(&reader, Arc::clone(&folder), root)?;
    let changed = source.reports_changes.then(|| changed_since(&folder, time));
    packer.finish()?;
    progress.check()?;
    let missing = progress.missing();
    let tags = source.tags(missing.is_some());
    let mut snapshot = Snapshot {
        time,
        parent: before.map(|it| it.id),
        tree,
        paths: vec![path],
        hostname: host.to_owned(),
        username: "root".to_owned(),
        tags,
        program_version: format!("skep {}", env!("CARGO_PKG_VERSION")),
        summary: Some(Summary {
            data_added: packer.added.load(Ordering::Relaxed),
            data_added_packed: packer.added_packed.load(Ordering::Relaxed),
            total_files_processed: progress.files.load(Ordering::Relaxed),
            total_bytes_processed: progress.bytes.load(Ordering::Relaxed),
        }),
        id: tree,
    };
    lock.verify()?;
    snapshot.id = repository.write_json(FileKind::Snapshot, &snapshot)?;
    // The write may have hung. Only a prune that starts from now on is sure to see the snapshot.
    if let Err(error) = lock.verify() {
        // If it stays, the error still says that this backup failed.
        let _ = repository.remove(FileKind::Snapshot, &snapshot.id.to_string());
        return Err(error);
    }
    Ok(Made {
        snapshot,
        missing,
        changed: changed.flatten(),
        missing_packs,
        earlier: all.iter().map(|it| it.id.to_string()).collect(),
    })
}

/// A write to a mapped page changes the file's times only if the page is clean. So all pages are written back first: then
/// a file that is changed after it was read has a time from after the start of this backup.
fn open_source(source: &NewBackup, has_files: bool) -> Result<Arc<OwnedFd>> {
    let failed = |error| read_failed(&source.folder.display().to_string(), error);
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let folder = rustix::fs::open(&source.folder, flags, Mode::empty()).map_err(failed)?;
    if has_files && source.snapshot.is_none() {
        // The files of a disk that is full or failing still have to be saved.
        let _ = rustix::fs::syncfs(&folder);
    }
    Ok(Arc::new(folder))
}

struct Storing<'a> {
    chunker: Chunker,
    packer: &'a Packer<'a>,
    index: &'a Index,
    ids: &'a IdMap,
    progress: &'a Progress,
    /// The last backup has the content of a file whose times are unchanged only if they are before this Unix time.
    settled_before: Option<i64>,
}

impl Storing<'_> {
    fn run(&self, reader: &BlobReader<'_>, folder: Arc<OwnedFd>, root: Root<'_>) -> Result<Id> {
        let (jobs, queue) = sync_channel(THREADS * 16);
        let queue = Mutex::new(queue);
        std::thread::scope(|scope| {
            for _ in 0..THREADS {
                scope.spawn(|| {
                    crate::parallel::lower_priority();
                    self.store_files(&queue);
                });
            }
            let walk = Walk::new(self.packer, reader, self.ids, self.progress, jobs);
            // Dropping it stops the threads.
            walk.volume(folder, root)
        })
    }

    fn store_files(&self, queue: &Mutex<Receiver<FileJob>>) {
        let mut window = Window::new();
        loop {
            let job = queue.lock().recv();
            let Ok(job) = job else { return };
            let stored = self.store_file(&job, &mut window);
            // The requester may have failed.
            let _ = job.answer.send(stored);
        }
    }

    /// `None` if the file is gone, or cannot be read.
    fn store_file(&self, job: &FileJob, window: &mut Window) -> Result<Option<Node>> {
        self.progress.check()?;
        let unread = |error: std::io::Error| {
            let is_gone = matches!(
                Errno::from_io_error(&error),
                Some(Errno::NOENT | Errno::LOOP | Errno::NXIO)
            );
            if !is_gone {
                let (path, name) = (&job.path, job.name.to_string_lossy());
                self.progress.unread(format!("read {path}{name}: {error}"));
            }
            Ok(None)
        };
        // Never a pipe that was put in its place, which would wait.
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = rustix::fs::openat(&job.folder, &job.name, flags, Mode::empty());
        let node = file.and_then(|file| {
            let stat = rustix::fs::fstat(&file)?;
            let node = node::of(&job.folder, &job.name, &stat, self.ids)?;
            Ok((File::from(file), node))
        });
        let (file, mut node) = match node {
            Ok(opened) => opened,
            Err(error) => return unread(error.into()),
        };
        if node.content.is_none() {
            return Ok(None);
        }
        let is_settled = Some(node.ctime.seconds()) < self.settled_before;
        let before = job.before.as_ref();
        let unchanged = before.filter(|it| is_settled && node.is_unchanged_since(it));
        let known = unchanged.and_then(|before| before.content.clone());
        let is_stored = |blobs: &Vec<Id>| {
            let mut blobs = blobs.iter();
            blobs.all(|id| self.index.contains(BlobKind::Data, *id))
        };
        if let Some(blobs) = known.filter(is_stored) {
            node.content = Some(blobs);
            self.progress.add(1, node.size);
            return Ok(Some(node));
        }
        let count = |bytes| {
            self.progress.add(0, bytes);
            self.progress.check()
        };
        match window.store(&file, &self.chunker, self.packer, &count) {
            Ok((blobs, length)) => {
                self.progress.add(1, 0);
                // It may have grown meanwhile.
                (node.content, node.size) = (Some(blobs), length);
                Ok(Some(node))
            }
            Err(ContentError::File(error)) => unread(error),
            Err(ContentError::Backup(error)) => Err(error),
        }
    }
}
