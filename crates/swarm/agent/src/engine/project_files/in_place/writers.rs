//! Tells configuration from data: who has written to a project file that is mounted writable.
//!
//! A fanotify event has the file as its writer has opened it. A container has opened it at the target of its mount, and
//! an editor on the node at its source. Without fanotify, and for the time before the daemon started, the writer is unknown.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Weak};
use std::time::{Duration, Instant, SystemTime};

use nix::fcntl::AT_FDCWD;
use nix::sys::fanotify::{Fanotify, FanotifyEvent, MarkFlags, MaskFlags};
use parking_lot::Mutex;
use rustix::time::{ClockId, clock_gettime};
use skep_image::digest_of;
use skep_objects::project_files::MAX_BYTES;
use tracing::warn;

use super::copier::read_text;
use super::history::{History, MAX_SNAPSHOT_BYTES, Writer};
use super::restored_file::{Content, RestoredFile};
use super::save_report::{SaveReport, Saved};
use super::unedited::UneditedVersions;
use super::{file_events, replaced_file};

/// Events are read at once, as long as that takes 1 % of a core. During a pause, the kernel merges those of a busy file.
const PAUSE_PER_CPU_TIME: u32 = 100;
/// The period over which that share is measured.
const BURST: Duration = Duration::from_secs(2);

static EVENTS: LazyLock<Option<Fanotify>> = LazyLock::new(|| file_events::open(read_forever));
static FILES: Mutex<Files> = Mutex::new(Files {
    by_path: BTreeMap::new(),
    by_inode: BTreeMap::new(),
    batch: 0,
});

struct Files {
    by_path: BTreeMap<PathBuf, Source>,
    /// Also has replaced files, which old tasks may still write to.
    by_inode: BTreeMap<(u64, u64), Inode>,
    /// Counts how often the queue of events was emptied.
    batch: u64,
}

#[derive(Default)]
struct Source {
    inode: (u64, u64),
    /// A container has the file at the same path as the node.
    is_ambiguous: bool,
    last_write: Option<Write>,
    /// The last write to a replaced inode was not saved, and no task has reported that.
    is_unsaved: bool,
    history: History,
    unedited: UneditedVersions,
}

impl Source {
    fn load(records: &Path, path: &Path, inode: (u64, u64)) -> Self {
        let unedited = UneditedVersions::load(records, path, inode.1);
        Self {
            inode,
            history: History::resume(unedited.digests()),
            unedited,
            ..Self::default()
        }
    }

    fn store(&mut self) {
        self.unedited.store(self.inode.1, self.history.unedited());
    }
}

struct Write {
    writer: Writer,
    batch: u64,
    /// Of the content that was read after it.
    digest: Option<String>,
    modified: Option<SystemTime>,
}

impl Write {
    /// Whether that content may already have had the next write, of another writer.
    fn may_include(&self, next: &Self) -> bool {
        // A write is visible before its event is queued.
        let is_late = self.digest == next.digest && self.modified == next.modified;
        self.writer != next.writer && (self.batch == next.batch || is_late)
    }
}

struct Inode {
    source: PathBuf,
    /// Of the last content that was seen while it had its name.
    digest: Option<String>,
    saved_at: Option<PathBuf>,
    has_failed: bool,
    /// Of the tasks that have mounted it.
    reports: Vec<Weak<SaveReport>>,
}

impl Inode {
    /// Call it when a container has written to the deleted inode, which `file` reaches.
    fn save(&mut self, file: &Path) {
        if self.saved_at.is_none()
            && self.source.exists()
            && !has_digest(file, self.digest.as_deref())
        {
            self.saved_at = replaced_file::new_path(&self.source);
            warn!(path = %self.source.display(), "a container writes to a project file that was replaced");
        }
        let Some(to) = &self.saved_at else { return };
        let failure = replaced_file::save(file, to).err();
        if std::mem::replace(&mut self.has_failed, failure.is_some()) == failure.is_some() {
            return;
        }
        if let Some(error) = &failure {
            warn!(%error, path = %to.display(), "saving a replaced project file failed");
        }
        for report in self.reports.iter().filter_map(Weak::upgrade) {
            report.set(Saved::ReplacedFile, &self.source, failure.as_ref());
        }
    }
}

impl Files {
    fn read_events(&mut self, events: &Fanotify) {
        if !file_events::read_queued(events, |it| self.add(it)) {
            return self.by_path.values_mut().for_each(|it| {
                it.history.add_write(Writer::Mixed, None);
                it.store();
            });
        }
        self.batch += u64::from(rustix::io::ioctl_fionread(events) == Ok(0));
    }

    fn add(&mut self, event: &FanotifyEvent) -> Option<()> {
        let link = file_events::link(event)?;
        let (opened, meta) = (file_events::opened_path(&link)?, fs::metadata(&link).ok()?);
        if !file_events::is_change(event, &meta) {
            return Some(());
        }
        let number = (meta.dev(), meta.ino());
        let inode = self.by_inode.get_mut(&number)?;
        let source = self.by_path.get_mut(&inode.source)?;
        let writer = match (opened == inode.source, source.is_ambiguous) {
            _ if event.pid().cast_unsigned() == std::process::id() => Writer::Host,
            (false, _) => Writer::Container,
            (true, false) => Writer::Host,
            (true, true) => Writer::Mixed,
        };
        let (content, is_deleted) = (snapshot(&link), meta.nlink() == 0);
        let write = Write {
            writer,
            batch: self.batch,
            modified: link.metadata().and_then(|it| it.modified()).ok(),
            digest: content.as_deref().map(digest_of),
        };
        if !is_deleted {
            inode.digest.clone_from(&write.digest);
        } else if writer != Writer::Host && meta.len() > 0 {
            inode.save(&link);
            source.is_unsaved = inode.has_failed;
        }
        let history = &mut source.history;
        // Some programs write their configuration back as it was.
        if has_digest(&link, history.unchanged_digest()) {
            return Some(());
        }
        if number == source.inode {
            if source
                .last_write
                .as_ref()
                .is_some_and(|it| it.may_include(&write))
            {
                history.forget_snapshot();
            }
            source.last_write = Some(write);
            history.add_write(writer, content);
        } else if !is_deleted {
            // A restored file returns to the project with this write.
            history.add_write(writer.and(Writer::Host), None);
        }
        source.store();
        Some(())
    }
}

fn has_digest(file: &Path, digest: Option<&str>) -> bool {
    digest.is_some_and(|digest| {
        file.metadata().is_ok_and(|it| it.len() <= MAX_BYTES)
            && fs::read(file).is_ok_and(|it| digest_of(&it) == digest)
    })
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

fn read_forever() {
    let cpu_time = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default();
    let (mut due, mut used) = (Instant::now(), cpu_time());
    while let Some(events) = &*EVENTS {
        file_events::wait(events);
        FILES.lock().read_events(events);
        let (now, cost) = (Instant::now(), cpu_time().saturating_sub(used));
        used += cost;
        due = due.max(now) + BURST.min(cost * PAUSE_PER_CPU_TIME);
        std::thread::sleep(due.saturating_duration_since(now + BURST));
    }
}

/// Watches the source of a mount if it is a text file, and returns who has written to it since it had the content `old`.
pub(super) fn watch(records: &Path, source: &Path, target: &Path, old: &[u8]) -> Option<Writer> {
    let path = source.canonicalize().ok()?;
    let digest = Some(digest_of(&read_text(&path)?));
    let (events, meta) = (EVENTS.as_ref()?, path.metadata().ok()?);
    let inode = (meta.dev(), meta.ino());
    let mut files = FILES.try_lock_for(super::COPY_TIMEOUT)?;
    let mask = MaskFlags::FAN_MODIFY | MaskFlags::FAN_CLOSE_WRITE;
    events
        .mark(MarkFlags::FAN_MARK_ADD, mask, AT_FDCWD, Some(&path))
        .ok()?;
    let reports = files
        .by_inode
        .remove(&inode)
        .map(|it| it.reports)
        .unwrap_or_default();
    files.by_inode.insert(
        inode,
        Inode {
            source: path.clone(),
            digest,
            saved_at: None,
            has_failed: false,
            reports,
        },
    );
    files
        .by_path
        .entry(path.clone())
        .or_insert_with(|| Source::load(records, &path, inode))
        .is_ambiguous |= path == target;
    files.read_events(events);
    let (source, now) = (files.by_path.get_mut(&path)?, read_text(&path)?);
    // A container cannot replace a mount point.
    if std::mem::replace(&mut source.inode, inode) != inode {
        source.history.add_write(Writer::Host, None);
    }
    source.history.add_start(old, now);
    source.store();
    source.history.writer_since(old)
}

/// Call it after [`watch`]. Returns, only once, whether a write of an earlier task was not saved.
pub(super) fn subscribe(source: &Path, report: Weak<SaveReport>) -> Option<bool> {
    let path = source.canonicalize().ok()?;
    let files = &mut *FILES.try_lock_for(super::COPY_TIMEOUT)?;
    let source = files.by_path.get_mut(&path)?;
    let reports = &mut files.by_inode.get_mut(&source.inode)?.reports;
    reports.retain(|it| it.strong_count() > 0 && !it.ptr_eq(&report));
    reports.push(report);
    source.unedited.report_to(reports.clone());
    Some(std::mem::take(&mut source.is_unsaved))
}

/// Records how the content that [`watch`] has just seen came from the restored version, which a restarted daemon has not watched.
pub(super) fn note_moved_back(source: &Path, file: RestoredFile, content: &Content) {
    with_history(source, |history| {
        let now = read_text(source)?;
        match content {
            Content::Edit { replaced } => {
                history.add_version(file.digest, replaced.clone());
                if file.written_digest.is_some() {
                    history.add_write(Writer::Container, replaced.clone());
                }
                history.add_write(Writer::Host, None);
            }
            Content::Data | Content::Conflict(_) => {
                history.add_version(file.digest, Some(now.clone()));
                history.add_write(Writer::Container, None);
            }
        }
        history.add_version(digest_of(&now), Some(now));
        Some(())
    });
}

/// Call [`watch`] first, which reads the pending events.
pub(super) fn with_history<T>(
    source: &Path,
    work: impl FnOnce(&mut History) -> Option<T>,
) -> Option<T> {
    let path = source.canonicalize().ok()?;
    let mut files = FILES.try_lock_for(super::COPY_TIMEOUT)?;
    let source = files.by_path.get_mut(&path)?;
    let result = work(&mut source.history);
    source.store();
    result
}

#[cfg(test)]
pub(super) fn read_pending() {
    FILES.lock().read_events(EVENTS.as_ref().unwrap());
}
