//! Records who writes to the text files of writable directories, in the same way as `writers` does for a mounted file.
//!
//! Here a container can replace a file too, so the directories are watched, and not the files. Events are read with a delay: by then
//! a temporary file has its final name, and the kernel has merged those of a busy file.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::{Duration, SystemTime};

use nix::sys::fanotify::{Fanotify, FanotifyEvent, MarkFlags, MaskFlags};
use parking_lot::Mutex;
use skep_image::digest_of;

use super::directory_scan::{TextFile, open_below};
use super::file_events;
use super::history::{History, Writer};

const DELAY: Duration = Duration::from_millis(200);
const MAX_UNMATCHED: usize = 10_000;

static EVENTS: LazyLock<Option<Fanotify>> = LazyLock::new(|| file_events::open(read_forever));
static STATE: LazyLock<Mutex<State>> = LazyLock::new(Mutex::default);

/// With the time of creation, because inode numbers are reused at once.
type FileId = (u64, u64, Option<SystemTime>);

#[derive(Default)]
struct State {
    /// Who opens a file at this path: the host, unless a container has the directory there too.
    dirs: BTreeMap<PathBuf, Writer>,
    files: BTreeMap<PathBuf, Watched>,
    /// A container opens a file in another directory, but under the same name.
    by_name: BTreeMap<OsString, BTreeSet<PathBuf>>,
    /// The writers of files that are new, or not yet renamed.
    unmatched: BTreeMap<FileId, Writer>,
}

struct Watched {
    id: FileId,
    history: History,
}

fn file_id(meta: &Metadata) -> FileId {
    (meta.dev(), meta.ino(), meta.created().ok())
}

impl State {
    fn read_events(&mut self, events: &Fanotify) {
        if !file_events::read_queued(events, |it| self.add(it)) {
            self.unmatched.clear();
            self.files
                .values_mut()
                .for_each(|it| it.history.add_write(Writer::Mixed, None));
        }
    }

    fn add(&mut self, event: &FanotifyEvent) -> Option<()> {
        let link = file_events::link(event)?;
        let (opened, meta) = (file_events::opened_path(&link)?, fs::metadata(&link).ok()?);
        if !file_events::is_change(event, &meta) {
            return Some(());
        }
        let id = file_id(&meta);
        let is_at = |path: &Path| path.symlink_metadata().is_ok_and(|it| file_id(&it) == id);
        let dir = opened.parent().and_then(|it| self.dirs.get(it));
        let writer = dir
            .copied()
            .filter(|_| meta.nlink() == 0 || is_at(&opened))
            .unwrap_or(Writer::Container);
        let paths = opened.file_name().and_then(|it| self.by_name.get(it));
        for path in paths.into_iter().flatten() {
            if let Some(file) = self
                .files
                .get_mut(path)
                .filter(|it| it.id == id || is_at(path))
            {
                let earlier = self.unmatched.remove(&id).unwrap_or_default();
                file.history.add_write(earlier.and(writer), None);
                file.id = id;
                return Some(());
            }
        }
        if self.unmatched.len() >= MAX_UNMATCHED {
            self.unmatched.clear();
        }
        if meta.nlink() > 0 {
            let known = self.unmatched.entry(id).or_default();
            *known = known.and(writer);
        }
        Some(())
    }

    fn add_version(&mut self, path: PathBuf, now: &TextFile, is_rollback: bool) {
        let id = file_id(&now.meta);
        let writer = self.unmatched.remove(&id);
        self.by_name
            .entry(path.file_name().unwrap_or_default().into())
            .or_default()
            .insert(path.clone());
        let file = self.files.entry(path).or_insert_with(|| {
            let mut history = History::default();
            // A file that a deployment adds counts as empty before that.
            if writer.is_some() && !is_rollback {
                history.add_version(digest_of(&[]), None);
            }
            Watched { id, history }
        });
        let is_replaced = std::mem::replace(&mut file.id, id) != id;
        if let Some(writer) = writer.or(is_replaced.then_some(Writer::Mixed)) {
            file.history.add_write(writer, None);
        }
        file.history.add_version(digest_of(&now.content), None);
    }

    fn forget_deleted(&mut self, root: &Path) {
        let below = self
            .files
            .range(root.to_owned()..)
            .map(|it| it.0)
            .take_while(|it| it.starts_with(root));
        for path in Vec::from_iter(below.filter(|it| !it.exists()).cloned()) {
            self.files.remove(&path);
            if let Some((name, mut paths)) = path
                .file_name()
                .and_then(|it| self.by_name.remove_entry(it))
            {
                paths.remove(&path);
                self.by_name
                    .extend((!paths.is_empty()).then_some((name, paths)));
            }
        }
    }
}

fn read_forever() {
    while let Some(events) = &*EVENTS {
        file_events::wait(events);
        std::thread::sleep(DELAY);
        STATE.lock().read_events(events);
    }
}

/// Watches these files of the canonical `root`, which is mounted at `target`, and records their current versions.
pub(super) fn watch(
    root: &Path,
    target: &Path,
    files: &BTreeMap<PathBuf, TextFile>,
    is_rollback: bool,
) -> Option<()> {
    files.first_key_value()?;
    let (events, mut state) = (EVENTS.as_ref()?, STATE.try_lock_for(super::COPY_TIMEOUT)?);
    let mask = MaskFlags::FAN_MODIFY | MaskFlags::FAN_CLOSE_WRITE | MaskFlags::FAN_EVENT_ON_CHILD;
    let mut dirs = BTreeSet::from_iter(files.keys().flat_map(|it| it.ancestors().skip(1)));
    let mark = |base: &Path, relative: &Path| {
        open_below(base, relative).is_some_and(|dir| {
            events
                .mark(MarkFlags::FAN_MARK_ADD, mask, dir, None::<&Path>)
                .is_ok()
        })
    };
    dirs.retain(|it| mark(root, it));
    // Scripts write a new version in the project, and move it into place.
    let project = root.parent().filter(|it| mark(it, "".as_ref()));
    for dir in dirs
        .iter()
        .map(|it| root.join(it))
        .chain(project.map(Path::to_owned))
    {
        let writer = state.dirs.entry(dir).or_insert(Writer::Host);
        if root == target {
            *writer = Writer::Mixed;
        }
    }
    state.read_events(events);
    state.forget_deleted(root);
    for (path, file) in files
        .iter()
        .filter(|it| it.0.parent().is_some_and(|it| dirs.contains(it)))
    {
        state.add_version(root.join(path), file, is_rollback);
    }
    Some(())
}

/// Who has written to the file since it had the content `old`. Call [`watch`] first.
pub(super) fn writer_since(path: &Path, old: &[u8]) -> Option<Writer> {
    STATE
        .try_lock_for(super::COPY_TIMEOUT)?
        .files
        .get(path)?
        .history
        .writer_since(old)
}

#[cfg(test)]
pub(super) fn read_pending() {
    STATE.lock().read_events(EVENTS.as_ref().unwrap());
}
