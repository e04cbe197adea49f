//! A reader for boltdb, the database format of dockerd and containerd.
//!
//! ```text
//! page          number (8) | kind (2) | count of elements (2) | further pages that it takes (4) | elements
//! page 0 and 1  magic | version | page size | 0 | root bucket: page (8), sequence (8) | … | transaction (8) | sum (8)
//! branch        for each page below: position of its first key (4), length (4), page (8)
//! leaf          for each key: 1 for a bucket (4), position (4), length of the key (4), of the value (4)
//! bucket        a value: root page (8), sequence (8); a small one has 0 there, and its only page after that
//! ```
//!
//! Numbers are little endian; positions count from their element. Of the first two pages, the one with the higher
//! transaction is used, if its checksum is valid.
//!
//! **Invariants.** Reading terminates on any input, and damaged data is an error. No lock is taken: a file that is
//! written to meanwhile is read again.

mod page;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::{self, Read, Seek};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

pub(crate) use page::fix_checksums;
use page::{Leaf, Meta, Page};

/// dockerd and containerd keep no database of this size.
const MAX_BYTES: u64 = 2 << 30;
/// Attempts to read a file that is being written.
const TRIES: u32 = 50;
/// Nesting limit for buckets. containerd uses six levels.
const MAX_DEPTH: u32 = 32;

#[derive(Debug, thiserror::Error)]
pub enum BoltError {
    #[error("{action} {}: {source}", path.display())]
    Io {
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    #[error("{} is too large for a Docker database", .0.display())]
    TooLarge(PathBuf),
    #[error("{} kept changing while it was read", .0.display())]
    KeepsChanging(PathBuf),
    #[error("not a boltdb file, or both of its headers are damaged")]
    NoHeader,
    #[error("the boltdb file is damaged: {0}")]
    Damaged(&'static str),
}

impl BoltError {
    /// Whether there is no such file.
    pub fn is_missing(&self) -> bool {
        matches!(self, Self::Io { source, .. } if source.kind() == io::ErrorKind::NotFound)
    }
}

/// An in-memory snapshot of a database.
#[derive(Debug)]
pub struct Bolt {
    content: Vec<u8>,
    meta: Meta,
}

impl Bolt {
    /// Reads a file, which dockerd may be writing to.
    pub fn open(path: &Path) -> Result<Self, BoltError> {
        let failed = |action| {
            move |source| BoltError::Io {
                action,
                path: path.to_owned(),
                source,
            }
        };
        let file = File::open(path).map_err(failed("open"))?;
        for _ in 0..TRIES {
            let mut content = Vec::new();
            (&file).rewind().map_err(failed("read"))?;
            let mut limited = (&file).take(MAX_BYTES + 1);
            let bytes = limited.read_to_end(&mut content).map_err(failed("read"))?;
            if u64::try_from(bytes).is_ok_and(|bytes| bytes > MAX_BYTES) {
                return Err(BoltError::TooLarge(path.to_owned()));
            }
            let read = Self::from_bytes(content)?;
            // A transaction never overwrites pages of the previous one. So the snapshot is consistent if its meta page
            // is still the newest; otherwise a second transaction may have begun.
            let mut headers = vec![0; 2 * read.meta.page_bytes];
            let headers = file.read_exact_at(&mut headers, 0).map(|()| headers);
            if Meta::newest(&headers.map_err(failed("read"))?) == Some(read.meta) {
                return Ok(read);
            }
        }
        Err(BoltError::KeepsChanging(path.to_owned()))
    }

    /// A database in memory.
    pub fn from_bytes(content: Vec<u8>) -> Result<Self, BoltError> {
        let meta = Meta::newest(&content).ok_or(BoltError::NoHeader)?;
        Ok(Self { content, meta })
    }

    /// The bucket that holds all others.
    pub fn root(&self) -> Bucket<'_> {
        Bucket {
            db: self,
            root: Root::Page(self.meta.root),
            depth: 0,
        }
    }

    /// The nested bucket at this path of names, if it exists.
    pub fn bucket<'a, K: AsRef<[u8]>>(
        &'a self,
        path: impl IntoIterator<Item = K>,
    ) -> Result<Option<Bucket<'a>>, BoltError> {
        let mut bucket = self.root();
        for name in path {
            match bucket.bucket(name)? {
                Some(inner) => bucket = inner,
                None => return Ok(None),
            }
        }
        Ok(Some(bucket))
    }

    fn page(&self, number: u64) -> Result<Page<'_>, BoltError> {
        Page::of(&self.content, self.meta.page_bytes, number)
    }
}

#[derive(Debug, Clone, Copy)]
enum Root<'a> {
    Page(u64),
    /// A small bucket's only page, which is a part of its value.
    Inline(Page<'a>),
}

/// Keys and their values, in the order of the keys.
#[derive(Debug, Clone, Copy)]
pub struct Bucket<'a> {
    db: &'a Bolt,
    root: Root<'a>,
    depth: u32,
}

#[derive(Debug, Clone, Copy)]
pub enum Entry<'a> {
    Value(&'a [u8]),
    Bucket(Bucket<'a>),
}

impl<'a> Bucket<'a> {
    /// A key's value; none if the key is not there, or is a bucket's.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<&'a [u8]>, BoltError> {
        match self.entry(key.as_ref())? {
            Some(Entry::Value(value)) => Ok(Some(value)),
            Some(Entry::Bucket(_)) | None => Ok(None),
        }
    }

    /// A value as text; none also where it is something else.
    pub fn text(&self, key: impl AsRef<[u8]>) -> Result<Option<&'a str>, BoltError> {
        let value = self.get(key)?;
        Ok(value.and_then(|value| std::str::from_utf8(value).ok()))
    }

    /// The bucket of this name in it.
    pub fn bucket(&self, key: impl AsRef<[u8]>) -> Result<Option<Bucket<'a>>, BoltError> {
        match self.entry(key.as_ref())? {
            Some(Entry::Bucket(bucket)) => Ok(Some(bucket)),
            Some(Entry::Value(_)) | None => Ok(None),
        }
    }

    /// Iterates over keys and entries. Iteration ends after an error.
    pub fn iter(&self) -> Entries<'a> {
        let (page, below) = match self.root {
            Root::Page(number) => (None, vec![number]),
            Root::Inline(page) => (Some((page, 0)), Vec::new()),
        };
        Entries {
            bucket: *self,
            page,
            below,
            pages_left: self.db.content.len() / self.db.meta.page_bytes,
        }
    }

    fn entry(&self, key: &[u8]) -> Result<Option<Entry<'a>>, BoltError> {
        let mut page = match self.root {
            Root::Page(number) => self.db.page(number)?,
            Root::Inline(page) => page,
        };
        let mut pages_left = self.db.content.len() / self.db.meta.page_bytes;
        while page.is_branch()? {
            pages_left = left(pages_left)?;
            match page.branch_of(key)? {
                Some(number) => page = self.db.page(number)?,
                None => return Ok(None),
            }
        }
        let leaf = page.leaf_of(key)?;
        leaf.map(|leaf| self.entry_of(leaf)).transpose()
    }

    fn entry_of(&self, leaf: Leaf<'a>) -> Result<Entry<'a>, BoltError> {
        if !leaf.is_bucket {
            return Ok(Entry::Value(leaf.value));
        }
        if self.depth == MAX_DEPTH {
            return Err(BoltError::Damaged("buckets are nested too deeply"));
        }
        Ok(Entry::Bucket(Bucket {
            db: self.db,
            root: page::root_of(leaf.value)?,
            depth: self.depth + 1,
        }))
    }
}

/// A tree with more pages than the file has a cycle.
fn left(pages: usize) -> Result<usize, BoltError> {
    let left = pages.checked_sub(1);
    left.ok_or(BoltError::Damaged("pages form a cycle"))
}

/// The entries of a bucket.
#[derive(Debug)]
pub struct Entries<'a> {
    bucket: Bucket<'a>,
    /// The current leaf page, and the index of its next element.
    page: Option<(Page<'a>, usize)>,
    /// A stack of pages to visit after that.
    below: Vec<u64>,
    pages_left: usize,
}

impl<'a> Entries<'a> {
    fn advance(&mut self) -> Result<Option<(&'a [u8], Entry<'a>)>, BoltError> {
        loop {
            if let Some((page, at)) = &mut self.page {
                if *at < page.count() {
                    let leaf = page.leaf(*at)?;
                    *at += 1;
                    return Ok(Some((leaf.key, self.bucket.entry_of(leaf)?)));
                }
                self.page = None;
            }
            let Some(number) = self.below.pop() else {
                return Ok(None);
            };
            self.pages_left = left(self.pages_left)?;
            let page = self.bucket.db.page(number)?;
            if !page.is_branch()? {
                self.page = Some((page, 0));
                continue;
            }
            for at in (0..page.count()).rev() {
                self.below.push(page.branch(at)?.1);
            }
            if self.below.len() > self.pages_left {
                return Err(BoltError::Damaged("a page has two parents"));
            }
        }
    }
}

impl<'a> Iterator for Entries<'a> {
    type Item = Result<(&'a [u8], Entry<'a>), BoltError>;

    fn next(&mut self) -> Option<Self::Item> {
        let next = self.advance();
        if next.is_err() {
            self.page = None;
            self.below.clear();
        }
        next.transpose()
    }
}
