//! Tells configuration from data: who has written to a project file that is mounted writable.
//!
//! A fanotify event has the file as its writer has opened it. A container has opened it at the target of its mount, and
//! an editor on the node at its source. Without fanotify, and for the time before the daemon started, the writer is unknown.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read as _;
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;

use nix::errno::Errno;
use nix::fcntl::AT_FDCWD;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::fanotify::{EventFFlags, Fanotify, FanotifyEvent, InitFlags, MarkFlags, MaskFlags};
use parking_lot::Mutex;
use skep_image::digest_of;
use skep_objects::project_files::MAX_BYTES;
use tracing::warn;

use super::copier::read_text;

/// Twice the releases that a stack keeps.
const MAX_VERSIONS: usize = 20;
/// A larger file is hardly configuration.
const MAX_SNAPSHOT_BYTES: usize = 256 << 10;
/// The kernel merges the events of a busy file meanwhile.
const READ_INTERVAL: Duration = Duration::from_secs(1);

static EVENTS: LazyLock<Option<Fanotify>> = LazyLock::new(|| {
    open().inspect_err(|error| warn!(%error, "watching project files failed, so writable ones are not rolled back")).ok()
});
static FILES: Mutex<Files> = Mutex::new(Files {
    by_path: BTreeMap::new(),
    by_inode: BTreeMap::new(),
    batch: 0,
});

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Writer {
    #[default]
    Nobody,
    Container,
    Host,
    /// No container has written since the first edit. See [`before_edit`].
    ContainerThenHost,
    /// Or a container after an edit.
    Unknown,
}

struct Files {
    by_path: BTreeMap<PathBuf, History>,
    /// Also has replaced files, which old tasks may still write to.
    by_inode: BTreeMap<(u64, u64), PathBuf>,
    /// Counts how often the queue of events was emptied.
    batch: u64,
}

#[derive(Default)]
struct History {
    inode: (u64, u64),
    /// A container has the file at the same path as the node.
    is_ambiguous: bool,
    since_start: Writer,
    /// The digests that it had, the oldest first, and who has written since.
    versions: Vec<(String, Writer)>,
    /// The content after the last write of a container.
    snapshot: Option<Vec<u8>>,
    snapshot_batch: Option<u64>,
}

impl History {
    /// Some programs write their configuration back as it was.
    fn is_unchanged(&self, file: &str) -> bool {
        self.versions.last().is_some_and(|(digest, writer)| {
            *writer == Writer::Nobody && fs::read(file).is_ok_and(|it| digest_of(&it) == *digest)
        })
    }

    fn add(&mut self, writer: Writer) {
        for known in self
            .versions
            .iter_mut()
            .map(|it| &mut it.1)
            .chain([&mut self.since_start])
        {
            *known = match (*known, writer) {
                (Writer::Container | Writer::ContainerThenHost, Writer::Host) => {
                    Writer::ContainerThenHost
                }
                (before, _) if before == Writer::Nobody || before == writer => writer,
                _ => Writer::Unknown,
            };
        }
    }
}

impl Files {
    fn read_events(&mut self, events: &Fanotify) {
        // A busy writer refills the queue. This many reads empty one that was full.
        for _ in 0..100 {
            match events.read_events() {
                Err(Errno::EAGAIN) => {
                    self.batch += 1;
                    return;
                }
                Ok(all) if all.iter().all(|it| self.add(it).is_some()) => {}
                // Events were lost.
                _ => {
                    return self
                        .by_path
                        .values_mut()
                        .for_each(|it| it.add(Writer::Unknown));
                }
            }
        }
    }

    fn add(&mut self, event: &FanotifyEvent) -> Option<()> {
        let link = format!("/proc/self/fd/{}", event.fd()?.as_raw_fd());
        let (opened, meta) = (fs::read_link(&link).ok()?, fs::metadata(&link).ok()?);
        // Opening a file for writing changes nothing, unless that truncates it, which has no event of its own.
        if !event.mask().contains(MaskFlags::FAN_MODIFY) && meta.len() > 0 {
            return Some(());
        }
        // An editor has replaced the file, so the project's does not have this write.
        if meta.nlink() == 0 {
            return Some(());
        }
        let path = self.by_inode.get(&(meta.dev(), meta.ino()))?;
        let history = self.by_path.get_mut(path)?;
        if meta.len() <= MAX_BYTES && history.is_unchanged(&link) {
            return Some(());
        }
        let is_source = Path::new(opened.to_string_lossy().trim_end_matches(" (deleted)")) == path;
        let writer = match (is_source, history.is_ambiguous) {
            _ if event.pid().cast_unsigned() == std::process::id() => Writer::Host,
            (false, _) => Writer::Container,
            (true, false) => Writer::Host,
            (true, true) => Writer::Unknown,
        };
        history.add(writer);
        if writer == Writer::Container {
            (history.snapshot, history.snapshot_batch) =
                (snapshot(link.as_ref()), Some(self.batch));
        } else if history.snapshot_batch == Some(self.batch) {
            // It may have been read after this edit.
            history.snapshot = None;
        }
        Some(())
    }
}

/// An empty file may have been truncated by an editor.
fn snapshot(file: &Path) -> Option<Vec<u8>> {
    let mut content = Vec::new();
    let mut start = fs::File::open(file)
        .ok()?
        .take(MAX_SNAPSHOT_BYTES as u64 + 1);
    let size = start.read_to_end(&mut content).ok()?;
    (1..=MAX_SNAPSHOT_BYTES).contains(&size).then_some(content)
}

fn open() -> std::io::Result<Fanotify> {
    let events = Fanotify::init(
        InitFlags::FAN_CLOEXEC | InitFlags::FAN_NONBLOCK,
        EventFFlags::O_CLOEXEC | EventFFlags::O_NONBLOCK,
    )?;
    std::thread::Builder::new()
        .name("project-files".to_owned())
        .spawn(|| {
            while let Some(events) = &*EVENTS {
                // An interrupted wait only reads early.
                let _ = poll(
                    &mut [PollFd::new(events.as_fd(), PollFlags::POLLIN)],
                    PollTimeout::NONE,
                );
                FILES.lock().read_events(events);
                std::thread::sleep(READ_INTERVAL);
            }
        })?;
    Ok(events)
}

/// Watches the source of a mount if it is a text file, and returns who has written to it since it had the content `old`.
pub(super) fn watch(source: &Path, target: &Path, old: &[u8]) -> Option<Writer> {
    let path = source.canonicalize().ok()?;
    read_text(&path)?;
    let (events, meta) = (EVENTS.as_ref()?, path.metadata().ok()?);
    let inode = (meta.dev(), meta.ino());
    let mut files = FILES.try_lock_for(super::COPY_TIMEOUT)?;
    let mask = MaskFlags::FAN_MODIFY | MaskFlags::FAN_CLOSE_WRITE;
    events
        .mark(MarkFlags::FAN_MARK_ADD, mask, AT_FDCWD, Some(&path))
        .ok()?;
    files.by_inode.insert(inode, path.clone());
    let history = files.by_path.entry(path.clone()).or_insert(History {
        inode,
        ..History::default()
    });
    history.is_ambiguous |= path == target;
    // A container cannot replace a mount point.
    if std::mem::replace(&mut history.inode, inode) != inode {
        history.add(Writer::Host);
    }
    files.read_events(events);
    let (now, old) = (digest_of(&read_text(&path)?), digest_of(old));
    let History {
        versions,
        since_start,
        ..
    } = files.by_path.get_mut(&path)?;
    versions.retain(|it| it.0 != now);
    versions.push((now, Writer::Nobody));
    versions.drain(..versions.len().saturating_sub(MAX_VERSIONS));
    // Data may have changed again between a deployment and the start of its task.
    let otherwise = Some(*since_start).filter(|it| *it == Writer::Container);
    versions
        .iter()
        .find(|it| it.0 == old)
        .map(|it| it.1)
        .or(otherwise)
}

/// Records who has written between the version with this digest and the one that [`watch`] has just seen.
pub(super) fn note_writer(source: &Path, digest: String, writer: Writer) {
    if let Ok(path) = source.canonicalize()
        && let Some(mut files) = FILES.try_lock_for(super::COPY_TIMEOUT)
        && let Some(History {
            versions,
            snapshot: last,
            ..
        }) = files.by_path.get_mut(&path)
        && versions
            .last()
            .is_some_and(|it| it.0 != digest && it.1 == Writer::Nobody)
    {
        versions.retain(|it| it.0 != digest);
        versions.insert(versions.len() - 1, (digest, writer));
        if writer == Writer::Container {
            *last = snapshot(&path);
        }
    }
}

/// What the containers had written before the user edited the file.
pub(super) fn before_edit(source: &Path) -> Option<Vec<u8>> {
    let path = source.canonicalize().ok()?;
    let files = FILES.try_lock_for(super::COPY_TIMEOUT)?;
    files.by_path.get(&path)?.snapshot.clone()
}
