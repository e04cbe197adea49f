//! Makes backups.

mod content;
mod node;
mod packer;
mod walk;

use std::fs::File;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, sync_channel};

use parking_lot::Mutex;
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use skep_restic_codec::chunker::Chunker;

use self::content::{ContentError, Window};
use self::walk::{FileJob, Walk, read_failed};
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

#[derive(Debug)]
pub(crate) struct Source<'a> {
    pub folder: &'a Path,
    /// The volume's name.
    pub name: &'a str,
    pub local_id: &'a str,
    pub host: &'a str,
    pub replicas: Option<&'a Replicas>,
    pub ids: &'a IdMap,
    /// Set if the folder is a snapshot.
    pub snapshot: Option<&'a VolumeSnapshot>,
    pub image_size: Option<&'a str>,
    pub is_manual: bool,
}

/// A backup that was made, and what it lacks.
#[derive(Debug)]
pub(crate) struct Made {
    pub snapshot: Snapshot,
    pub missing: Option<String>,
    pub missing_packs: usize,
    /// The ids of the snapshots that were listed when it began.
    pub earlier: Vec<String>,
}

/// Stores a folder as it is now.
pub(crate) fn backup(
    repository: &Arc<Repository>,
    source: &Source<'_>,
    progress: &Progress,
) -> Result<Made> {
    let lock = Lock::take(repository, LockKind::Shared, progress)?;
    let path = format!("/{}", source.name);
    let all = Snapshot::readable(repository)?.files;
    let is_before = |it: &&Snapshot| it.hostname == source.host && it.paths == [path.as_str()];
    let before = all.iter().rfind(is_before);
    let (index, missing_packs) = Index::load_stored(repository)?;
    let (packer, reader) = (
        Packer::new(repository, &lock, &index),
        BlobReader::new(repository, &index),
    );
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let folder = rustix::fs::open(source.folder, flags, Mode::empty());
    let folder =
        folder.map_err(|error| read_failed(&source.folder.display().to_string(), error))?;
    let time = source.snapshot.map_or_else(Timestamp::now, |it| it.time);
    let storing = Storing {
        chunker: Chunker::new(repository.polynomial()?),
        packer: &packer,
        index: &index,
        ids: source.ids,
        progress,
    };
    let tree = storing.run(&reader, folder, source.name, before.map(|it| it.tree))?;
    packer.finish()?;
    progress.check()?;
    let missing = progress.missing();
    let mut tags = Snapshot::tags_of(source.replicas, source.local_id, missing.is_some());
    tags.extend(source.snapshot.iter().flat_map(|it| it.tags(source.name)));
    tags.extend(source.image_size.map(Snapshot::image_tag));
    tags.extend(source.is_manual.then(Snapshot::manual_tag));
    let mut snapshot = Snapshot {
        time,
        parent: before.map(|it| it.id),
        tree,
        paths: vec![path],
        hostname: source.host.to_owned(),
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
        missing_packs,
        earlier: all.iter().map(|it| it.id.to_string()).collect(),
    })
}

struct Storing<'a> {
    chunker: Chunker,
    packer: &'a Packer<'a>,
    index: &'a Index,
    ids: &'a IdMap,
    progress: &'a Progress,
}

impl Storing<'_> {
    fn run(
        &self,
        reader: &BlobReader<'_>,
        folder: OwnedFd,
        name: &str,
        before: Option<Id>,
    ) -> Result<Id> {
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
            walk.volume(folder, name, before)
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
        let unchanged = job.before.as_ref().filter(|it| node.is_unchanged_since(it));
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
