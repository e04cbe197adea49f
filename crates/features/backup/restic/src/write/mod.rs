//! Makes backups.

mod changes;
mod content;
mod dump;
mod instant;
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

use self::changes::Changes;
use self::content::{ContentError, Window};
use self::instant::{Captured, Passes, begin_pass};
use self::walk::{FileJob, Root, Trees, Walk, read_failed};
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
pub use instant::MAX_PAUSE;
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
    pub consistency: Consistency,
}

/// What is done about writes during the backup.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Consistency {
    /// Nothing, because a snapshot, a dump, a hook or the user takes care of them.
    #[default]
    Given,
    /// The backup is brought to one instant, or else marked as inconsistent.
    Instant,
    /// It is marked, because it will not fit the backups of the container's other volumes.
    Lost,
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
    /// If it is not of one instant: a file that was written to meanwhile.
    pub torn: Option<String>,
    pub missing_packs: usize,
    /// The ids of the snapshots that were listed when it began.
    pub earlier: Vec<String>,
}

/// Stores a folder as it is now. `input` has the source's dump, or the answers about a pause.
pub(crate) fn backup(
    repository: &Arc<Repository>,
    source: &NewBackup,
    host: &str,
    input: &mut dyn Read,
    progress: &Progress,
) -> Result<Made> {
    let lock = Lock::take(repository, LockKind::Shared, progress)?;
    let path = format!("/{}", source.volume);
    let all = Snapshot::readable(repository)?.files;
    let is_before = |it: &&Snapshot| it.hostname == host && it.paths == [path.as_str()];
    let before = all.iter().rfind(is_before);
    let (index, missing_packs) = Index::load_stored(repository)?;
    let packer = Packer::new(repository, &lock, &index);
    let trees = Trees {
        stored: BlobReader::new(repository, &index),
        recent: None,
    };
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
            Some(_) => Some(dump::store(input, &storing.chunker, &packer, progress)?),
            None => None,
        },
        changes: None,
    };
    let folder = open_source(source)?;
    let begun = if root.has_files && source.snapshot.is_none() {
        begin_pass(&folder)
    } else {
        time
    };
    let tree = storing.run(&trees, Arc::clone(&folder), root)?;
    // Later passes count only what has changed.
    let mut summary = Summary {
        total_files_processed: progress.files.load(Ordering::Relaxed),
        total_bytes_processed: progress.bytes.load(Ordering::Relaxed),
        ..Summary::default()
    };
    let is_changed =
        source.consistency == Consistency::Instant && Changes::since(&folder, begun).is_some();
    finish(&packer, &mut summary)?;
    let mut captured = Captured { tree, torn: None };
    if is_changed {
        // This index has the trees of the first pass.
        let (index, _) = Index::load_stored(repository)?;
        let packer = Packer::new(repository, &lock, &index);
        let storing = Storing {
            packer: &packer,
            index: &index,
            settled_before: None,
            ..storing
        };
        captured = storing.catch_up(repository, (&source.volume, &folder), (tree, begun), input)?;
        finish(&packer, &mut summary)?;
    }
    progress.check()?;
    let Captured { tree, torn } = captured;
    let missing = progress.missing();
    let mut tags = source.tags(missing.is_some());
    let is_inconsistent = torn.is_some() || source.consistency == Consistency::Lost;
    tags.extend(is_inconsistent.then(Snapshot::inconsistent_tag));
    let mut snapshot = Snapshot {
        time,
        parent: before.map(|it| it.id),
        tree,
        paths: vec![path],
        hostname: host.to_owned(),
        username: "root".to_owned(),
        tags,
        program_version: format!("skep {}", env!("CARGO_PKG_VERSION")),
        summary: Some(summary),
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
        torn,
        missing_packs,
        earlier: all.iter().map(|it| it.id.to_string()).collect(),
    })
}

fn finish(packer: &Packer<'_>, summary: &mut Summary) -> Result<()> {
    packer.finish()?;
    summary.data_added += packer.added.load(Ordering::Relaxed);
    summary.data_added_packed += packer.added_packed.load(Ordering::Relaxed);
    Ok(())
}

fn open_source(source: &NewBackup) -> Result<Arc<OwnedFd>> {
    let failed = |error| read_failed(&source.folder.display().to_string(), error);
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    Ok(Arc::new(
        rustix::fs::open(&source.folder, flags, Mode::empty()).map_err(failed)?,
    ))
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
    /// Stores what was written to a volume since the first pass, which has made this tree, began.
    fn catch_up(
        &self,
        repository: &Repository,
        (name, folder): (&str, &Arc<OwnedFd>),
        (tree, begun): (Id, Timestamp),
        answers: &mut dyn Read,
    ) -> Result<Captured> {
        let trees = Trees {
            stored: BlobReader::new(repository, self.index),
            recent: Some(Mutex::default()),
        };
        let store = |tree: Id, changes: &Changes| {
            let root = Root {
                name,
                before: Some(tree),
                has_files: true,
                dump: None,
                changes: Some(changes),
            };
            self.run(&trees, Arc::clone(folder), root)
        };
        let passes = Passes {
            folder,
            progress: self.progress,
            answers,
            store: &store,
        };
        passes.run(tree, begun)
    }

    fn run(&self, trees: &Trees<'_>, folder: Arc<OwnedFd>, root: Root<'_>) -> Result<Id> {
        // Writers may be waiting for a later pass.
        let is_urgent = root.changes.is_some();
        let (jobs, queue) = sync_channel(THREADS * 16);
        let queue = Mutex::new(queue);
        std::thread::scope(|scope| {
            for _ in 0..THREADS {
                scope.spawn(|| {
                    if !is_urgent {
                        crate::parallel::lower_priority();
                    }
                    self.store_files(&queue);
                });
            }
            let walk = Walk::new(self.packer, trees, self.ids, self.progress, jobs);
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
