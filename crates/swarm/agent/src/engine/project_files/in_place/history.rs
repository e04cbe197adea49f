//! The changes of one writable text file, from which the user's edits can be undone without losing a container's writes.

use std::collections::VecDeque;

use skep_image::digest_of;

use super::merge::merge;

/// Each start of a task adds up to two.
const MAX_VERSIONS: usize = 200;
const MAX_CHANGES: usize = 1000;
const MAX_CHANGES_BYTES: usize = 8 << 20;
/// A larger file is hardly configuration.
pub(super) const MAX_SNAPSHOT_BYTES: usize = 256 << 10;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Writer {
    #[default]
    Nobody,
    Container,
    Host,
    /// The host and a container, or a writer that is not known.
    Mixed,
}

impl Writer {
    pub(super) fn and(self, other: Self) -> Self {
        match self == Self::Nobody || self == other {
            true => other,
            false => Self::Mixed,
        }
    }
}

/// Consecutive writes of one writer.
struct Change {
    writer: Writer,
    before: Option<Vec<u8>>,
}

/// A content with which a task has started, and what has happened since.
struct Version {
    digest: String,
    writer: Writer,
    changes: usize,
    /// A write that may not be a container's was seen.
    is_edited: bool,
}

/// Its lists have the oldest first.
#[derive(Default)]
pub(super) struct History {
    since_start: Writer,
    versions: Vec<Version>,
    changes: VecDeque<Change>,
    /// The digests that the file has had since the last edit.
    since_edit: VecDeque<String>,
    /// The content after the last write, if it is known.
    snapshot: Option<Vec<u8>>,
}

impl History {
    /// After a restart of the daemon. What was written to these versions before it is never undone.
    pub(super) fn resume(unedited: &[String]) -> Self {
        let version = |digest: &String| Version {
            digest: digest.clone(),
            writer: Writer::Mixed,
            changes: 0,
            is_edited: false,
        };
        Self {
            versions: unedited.iter().map(version).collect(),
            ..Self::default()
        }
    }

    pub(super) fn unedited(&self) -> impl Iterator<Item = &String> + Clone {
        self.versions
            .iter()
            .filter(|it| !it.is_edited)
            .map(|it| &it.digest)
    }

    /// The digest of the last version, if nobody has written since.
    pub(super) fn unchanged_digest(&self) -> Option<&str> {
        let last = self.versions.last()?;
        (last.writer == Writer::Nobody).then_some(&last.digest)
    }

    pub(super) fn forget_snapshot(&mut self) {
        self.snapshot = None;
    }

    pub(super) fn add_write(&mut self, writer: Writer, after: Option<Vec<u8>>) {
        if writer != Writer::Container {
            self.since_edit.clear();
        }
        self.since_edit.extend(after.as_deref().map(digest_of));
        self.since_edit
            .drain(..self.since_edit.len().saturating_sub(MAX_CHANGES));
        let before = std::mem::replace(&mut self.snapshot, after);
        // Edits are undone back to a version, so none may span one.
        let is_continued = self.changes.back().is_some_and(|it| it.writer == writer)
            && (writer == Writer::Container || self.unchanged_digest().is_none());
        if !is_continued {
            self.changes.push_back(Change { writer, before });
            while self.changes.len() > MAX_CHANGES || self.changes_bytes() > MAX_CHANGES_BYTES {
                self.changes.pop_front();
            }
        }
        self.since_start = self.since_start.and(writer);
        for version in &mut self.versions {
            version.writer = version.writer.and(writer);
            version.is_edited |= writer != Writer::Container;
            version.changes += usize::from(!is_continued);
        }
    }

    /// Records the start of a task of the version `deployed`. Old tasks may have written since the client read that.
    pub(super) fn add_start(&mut self, deployed: &[u8], now: Vec<u8>) {
        let digest = digest_of(deployed);
        if deployed != now && self.since_edit.contains(&digest) {
            self.add_version(digest, None);
            self.add_write(Writer::Container, None);
        }
        self.add_version(digest_of(&now), Some(now));
    }

    /// Whether the file has had this content, and only containers have changed it since.
    pub(super) fn is_based_on(&self, deployed: &[u8]) -> bool {
        self.version(deployed)
            .is_some_and(|it| it.writer == Writer::Container)
    }

    /// From now on, `content` stands for the version with this digest.
    pub(super) fn add_version(&mut self, digest: String, content: Option<Vec<u8>>) {
        self.snapshot = content.filter(|it| it.len() <= MAX_SNAPSHOT_BYTES);
        self.versions.retain(|it| it.digest != digest);
        self.versions.push(Version {
            digest,
            writer: Writer::Nobody,
            changes: 0,
            is_edited: false,
        });
        self.versions
            .drain(..self.versions.len().saturating_sub(MAX_VERSIONS));
    }

    pub(super) fn writer_since(&self, old: &[u8]) -> Option<Writer> {
        // Data may have changed again between a deployment and the start of its task.
        let otherwise = Some(self.since_start).filter(|it| *it == Writer::Container);
        self.version(old).map(|it| it.writer).or(otherwise)
    }

    /// `now` without the edits since the version `old`. `None` if there are none, or that might lose a write of a container.
    pub(super) fn without_edits(&self, old: &[u8], now: &[u8]) -> Option<Vec<u8>> {
        let version = self.version(old)?;
        match version.writer {
            Writer::Host => return Some(old.to_vec()),
            Writer::Nobody | Writer::Container => return None,
            Writer::Mixed => {}
        }
        let first = self.changes.len().checked_sub(version.changes)?;
        let (mut content, mut after) = (now.to_vec(), Some(now));
        for change in self.changes.iter().skip(first).rev() {
            let before = change.before.as_deref();
            match change.writer {
                Writer::Host => content = merge(after?, &content, before?)?,
                Writer::Container | Writer::Nobody => {}
                Writer::Mixed => return None,
            }
            after = before;
        }
        Some(content)
    }

    fn changes_bytes(&self) -> usize {
        self.changes
            .iter()
            .flat_map(|it| &it.before)
            .map(Vec::len)
            .sum()
    }

    fn version(&self, content: &[u8]) -> Option<&Version> {
        let digest = digest_of(content);
        let found = self.versions.iter().find(|it| it.digest == digest);
        // A resumed version only serves to undo later edits.
        found.filter(|it| it.is_edited || it.writer != Writer::Mixed)
    }
}
