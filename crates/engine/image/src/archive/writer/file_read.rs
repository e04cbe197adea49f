//! Reads a file before its entry is written: several threads can do that at once.

use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;

use super::Record;
use crate::archive::attributes::xattrs_of;
use crate::archive::sparse::DataRange;

pub(in crate::archive) struct FileRead {
    pub meta: Metadata,
    pub(super) records: Vec<Record>,
    /// Of a small file without holes.
    pub(super) content: Option<Vec<u8>>,
}

impl FileRead {
    /// Files up to this size are read whole.
    const SMALL_BYTES: u64 = 16 << 10;

    pub fn of(path: &Path) -> io::Result<Self> {
        let meta = std::fs::symlink_metadata(path)?;
        let records = records_of(path, &meta)?;
        let is_small = meta.is_file()
            && (1..=Self::SMALL_BYTES).contains(&meta.len())
            && meta.blocks() * 512 >= meta.len();
        let content = match is_small {
            true => {
                let mut content = vec![0; usize::try_from(meta.len()).unwrap_or_default()];
                let file = File::open(path)?;
                Parts::new(&file, &[(0, meta.len())]).read_exact(&mut content)?;
                Some(content)
            }
            false => None,
        };
        Ok(Self {
            meta,
            records,
            content,
        })
    }
}

/// The PAX records for what does not fit into a header: fractions of a second, and extended attributes.
fn records_of(path: &Path, meta: &Metadata) -> io::Result<Vec<Record>> {
    let mut records = Vec::new();
    if meta.mtime_nsec() != 0 || meta.mtime() < 0 {
        // Before 1970 the fraction counts backwards.
        let (sign, seconds, nanos) = match (meta.mtime(), meta.mtime_nsec()) {
            (seconds @ ..0, 0) => ("-", -seconds, 0),
            (seconds @ ..0, nanos) => ("-", -(seconds + 1), 1_000_000_000 - nanos),
            (seconds, nanos) => ("", seconds, nanos),
        };
        let time = format!("{sign}{seconds}.{nanos:09}");
        records.push(("mtime".to_owned(), time.into_bytes()));
    }
    for (name, value) in xattrs_of(path)? {
        records.push((format!("SCHILY.xattr.{name}"), value));
    }
    Ok(records)
}

/// The data parts of a file, one after the other. Bytes that were truncated meanwhile read as zeros.
pub(super) struct Parts<'a> {
    file: &'a File,
    parts: Vec<DataRange>,
}

impl<'a> Parts<'a> {
    pub fn new(file: &'a File, parts: &[DataRange]) -> Self {
        let parts = parts.iter().rev().copied().collect();
        Self { file, parts }
    }
}

impl Read for Parts<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some((offset, left)) = self.parts.last_mut() {
            if *left == 0 {
                self.parts.pop();
                continue;
            }
            let most = usize::try_from(*left).unwrap_or(usize::MAX);
            let most = most.min(buffer.len());
            let mut count = self.file.read_at(&mut buffer[..most], *offset)?;
            if count == 0 {
                buffer[..most].fill(0);
                count = most;
            }
            *offset += count as u64;
            *left -= count as u64;
            return Ok(count);
        }
        Ok(0)
    }
}
