//! Writes files as entries of a tar stream and keeps their names as they are given.
//!
//! The `tar` crate normalizes names: `./a` becomes `a`, and `/a` is refused. Docker's command line
//! reads from these prefixes where a copy goes, so the headers are written here. What does not fit into
//! a header goes into PAX records before it.

mod file_read;

use std::collections::HashMap;
use std::fs::{File, Metadata};
use std::io::{self, BufWriter, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::Path;

pub(super) use file_read::FileRead;
use file_read::Parts;
use tar::{Builder, EntryType, Header};

use super::OwnerMap;
use super::records::{self, Record};
use super::sparse::DataMap;

/// The length of a header's name field. A longer name gets an entry of its own before the file's.
const NAME_BYTES: usize = 100;
const BUFFER_BYTES: usize = 64 << 10;

/// A tar stream that files are put into.
pub struct Writer<W: Write> {
    tar: Builder<BufWriter<W>>,
    /// The first names of files that have several, by device and inode.
    names: HashMap<(u64, u64), Vec<u8>>,
    owners: Option<OwnerMap>,
    /// Files are shown as no newer than this, in seconds since 1970.
    newest: Option<i64>,
    /// Bytes of the files' content.
    content_bytes: u64,
}

impl<W: Write> std::fmt::Debug for Writer<W> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Writer").finish_non_exhaustive()
    }
}

impl<W: Write> Writer<W> {
    /// Begins an archive.
    pub fn new(to: W) -> Self {
        Self {
            tar: Builder::new(BufWriter::with_capacity(BUFFER_BYTES, to)),
            names: HashMap::new(),
            owners: None,
            newest: None,
            content_bytes: 0,
        }
    }

    /// Shows files as no newer than this, in seconds since 1970.
    #[must_use]
    pub fn with_newest(self, newest: Option<i64>) -> Self {
        Self { newest, ..self }
    }

    /// Bytes of content of the files so far.
    pub fn content_bytes(&self) -> u64 {
        self.content_bytes
    }

    /// Names the owners as a container does whose ids are not the host's.
    #[must_use]
    pub fn owned_by(self, owners: Option<OwnerMap>) -> Self {
        Self { owners, ..self }
    }

    /// Appends what is at `path`; of a directory, only itself.
    pub fn append(&mut self, path: &Path, name: &[u8]) -> io::Result<()> {
        self.append_read(path, name, FileRead::of(path)?)
    }

    /// The same with what was read of it.
    pub(super) fn append_read(
        &mut self,
        path: &Path,
        name: &[u8],
        read: FileRead,
    ) -> io::Result<()> {
        let FileRead {
            meta,
            mut records,
            content,
        } = read;
        let mut header = Header::new_gnu();
        header.set_metadata(&meta);
        header.set_mode(meta.mode() & 0o7777);
        if let Some(owners) = &self.owners {
            let (uid, gid) = owners.inward((meta.uid(), meta.gid()));
            header.set_uid(uid.into());
            header.set_gid(gid.into());
        }
        if meta.mtime() < 0 {
            // Only PAX has times before 1970.
            header.set_mtime(0);
        }
        let newest = self.newest.filter(|newest| meta.mtime() >= *newest);
        if let Some(newest) = newest.and_then(|newest| u64::try_from(newest).ok()) {
            header.set_mtime(newest);
        }
        if !meta.is_dir() && meta.nlink() > 1 {
            let file = (meta.dev(), meta.ino());
            if let Some(first) = self.names.get(&file).cloned() {
                header.set_entry_type(EntryType::Link);
                self.set_link(&mut header, &first)?;
                return self.put(header, name, &[], io::empty());
            }
            self.names.insert(file, name.to_vec());
        }
        if newest.is_some() {
            records.retain(|(key, _)| key != "mtime");
        }
        if meta.is_file() {
            self.content_bytes += meta.len();
            if let Some(content) = content {
                return self.put(header, name, &records, content.as_slice());
            }
            let file = File::open(path)?;
            if let Some(map) = DataMap::of_file(&file, meta.len(), meta.blocks() * 512) {
                return self.append_sparse(header, name, records, &file, &map);
            }
            // Writes exactly as many bytes as the header says, although the file may grow or shrink
            // meanwhile.
            let whole = Parts::new(&file, &[(0, meta.len())]);
            return self.put(header, name, &records, whole);
        }
        if meta.file_type().is_symlink() {
            let target = std::fs::read_link(path)?;
            // A link has no attributes of its own that would matter anywhere.
            records.retain(|(key, _)| key == "mtime");
            self.set_link(&mut header, target.as_os_str().as_bytes())?;
        }
        set_device(&mut header, &meta)?;
        self.put(header, name, &records, io::empty())
    }

    /// Appends an empty file that stands for something, as whiteouts do.
    pub fn append_mark(&mut self, name: &[u8]) -> io::Result<()> {
        let mut header = Header::new_gnu();
        header.set_entry_type(EntryType::Regular);
        header.set_mode(0o600);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(0);
        header.set_size(0);
        self.put(header, name, &[], io::empty())
    }

    /// Ends the stream.
    pub fn finish(self) -> io::Result<()> {
        self.tar.into_inner()?.flush()
    }

    fn put(
        &mut self,
        mut header: Header,
        name: &[u8],
        records: &[Record],
        content: impl Read,
    ) -> io::Result<()> {
        if !records.is_empty() {
            self.append_records(name, &records::written(records))?;
        }
        if name.len() > NAME_BYTES {
            self.append_long(EntryType::GNULongName, name)?;
        }
        fill(&mut header.as_old_mut().name, name);
        header.set_cksum();
        self.tar.append(&header, content)
    }

    /// The extended header before another. It needs a name: busybox takes a header without one for the end.
    fn append_records(&mut self, name: &[u8], records: &[u8]) -> io::Result<()> {
        let mut parts = name.rsplit(|byte| *byte == b'/');
        let last = parts.find(|part| !part.is_empty()).unwrap_or_default();
        let mut header = Header::new_ustar();
        fill(
            &mut header.as_old_mut().name,
            &[b"PaxHeaders.0/", last].concat(),
        );
        header.set_mode(0o644);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(0);
        header.set_size(records.len() as u64);
        header.set_entry_type(EntryType::XHeader);
        header.set_cksum();
        self.tar.append(&header, records)
    }

    /// The form that most readers know of files with holes: PAX 1.0.
    fn append_sparse(
        &mut self,
        mut header: Header,
        name: &[u8],
        mut records: Vec<Record>,
        file: &File,
        map: &DataMap,
    ) -> io::Result<()> {
        let mut add = |key: &str, value: &[u8]| {
            records.push((format!("GNU.sparse.{key}"), value.to_vec()));
        };
        add("major", b"1");
        add("minor", b"0");
        add("name", name);
        add("realsize", map.real_bytes.to_string().as_bytes());
        let written = map.written();
        header.set_size(written.len() as u64 + map.data_bytes());
        // What a reader sees that knows nothing of it.
        let last = name.rsplit(|byte| *byte == b'/').next().unwrap_or(name);
        let shown = [b"GNUSparseFile.0/", last].concat();
        let shown = &shown[..shown.len().min(NAME_BYTES)];
        let content = written.as_slice().chain(Parts::new(file, &map.parts));
        self.put(header, shown, &records, content)
    }

    fn set_link(&mut self, header: &mut Header, target: &[u8]) -> io::Result<()> {
        header.set_size(0);
        if target.len() > NAME_BYTES {
            self.append_long(EntryType::GNULongLink, target)?;
        }
        fill(&mut header.as_old_mut().linkname, target);
        Ok(())
    }

    /// The entry before another whose name, or target, has no room in its header.
    fn append_long(&mut self, kind: EntryType, text: &[u8]) -> io::Result<()> {
        let mut header = Header::new_gnu();
        fill(&mut header.as_old_mut().name, b"././@LongLink");
        header.set_mode(0o644);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(0);
        // With the zero byte at its end, which old readers want.
        header.set_size(text.len() as u64 + 1);
        header.set_entry_type(kind);
        header.set_cksum();
        self.tar.append(&header, text.chain(io::repeat(0).take(1)))
    }
}

fn set_device(header: &mut Header, meta: &Metadata) -> io::Result<()> {
    let kind = meta.file_type();
    if !kind.is_char_device() && !kind.is_block_device() {
        return Ok(());
    }
    header.set_size(0);
    header.set_device_major(rustix::fs::major(meta.rdev()))?;
    header.set_device_minor(rustix::fs::minor(meta.rdev()))
}

fn fill(field: &mut [u8; NAME_BYTES], bytes: &[u8]) {
    let count = bytes.len().min(NAME_BYTES);
    field[..count].copy_from_slice(&bytes[..count]);
}

#[cfg(test)]
mod tests;
