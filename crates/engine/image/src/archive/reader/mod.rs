//! Reads a tar stream entry by entry, in every format in use: the original one, POSIX, GNU and PAX.

mod fields;

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use rustix::fs::Timespec;
use tar::{EntryType, Header};

use fields::{checksum, invalid_header, mtime, non_negative, number, size_of, until_nul, xattrs};

use super::records::Records;
use super::sparse::{DataMap, DataRange};

const BLOCK: usize = 512;
const BUFFER_BYTES: usize = 64 << 10;
/// The limit for names, link targets and extensions. No file system takes longer ones.
const MAX_EXTENSION_BYTES: u64 = 1 << 20;

/// What an archive says of one file, apart from its content.
#[derive(Debug)]
pub(crate) struct Entry {
    pub path: PathBuf,
    pub kind: EntryType,
    /// Of a link.
    pub target: Option<PathBuf>,
    pub mode: u32,
    pub uid: u64,
    pub gid: u64,
    pub mtime: Timespec,
    pub xattrs: Vec<(String, Vec<u8>)>,
    /// Major and minor.
    pub device: (u32, u32),
    /// Bytes of the content; of a file with holes, these too.
    pub size: u64,
    map: Option<DataMap>,
}

/// A tar stream. Reading from it gives the content of the last entry as it is stored.
#[derive(Debug)]
pub(crate) struct Reader<R> {
    inner: R,
    /// Bytes of the entry's content that are not read yet, and the padding after it.
    left: u64,
    padding: u64,
    buffer: Vec<u8>,
}

/// What extension entries say of the one that follows.
#[derive(Debug, Default)]
struct Extensions {
    name: Option<Vec<u8>>,
    link: Option<Vec<u8>>,
    records: Records,
}

impl<R: Read> Reader<R> {
    pub fn new(inner: R) -> Self {
        Self {
            inner,
            left: 0,
            padding: 0,
            buffer: Vec::new(),
        }
    }

    /// Returns the next entry. Unread content of the last one is skipped.
    pub fn next(&mut self) -> io::Result<Option<Entry>> {
        let mut extensions = Extensions::default();
        loop {
            self.skip_content()?;
            let Some(header) = self.header()? else {
                return Ok(None);
            };
            let size = size_of(&header)?;
            match header.entry_type() {
                EntryType::GNULongName => extensions.name = Some(self.extension(size)?),
                EntryType::GNULongLink => extensions.link = Some(self.extension(size)?),
                EntryType::XHeader => {
                    extensions.records = Records::parse(&self.extension(size)?)?;
                }
                // A global header for all following entries; git stores its commit id there.
                EntryType::XGlobalHeader => drop(self.extension(size)?),
                // The label of a tape.
                kind if kind.as_byte() == b'V' => self.expect(size),
                _ => return self.entry(&header, extensions).map(Some),
            }
        }
    }

    /// Writes the content of the last entry to a file and keeps its holes.
    pub fn copy_to(&mut self, entry: &Entry, file: &File) -> io::Result<()> {
        let Some(map) = &entry.map else {
            return self.copy_part((0, entry.size), file);
        };
        for part in &map.parts {
            self.copy_part(*part, file)?;
        }
        file.set_len(map.real_bytes)
    }

    fn copy_part(&mut self, (mut offset, mut length): DataRange, file: &File) -> io::Result<()> {
        let mut buffer = std::mem::take(&mut self.buffer);
        buffer.resize(BUFFER_BYTES, 0);
        while length > 0 {
            let most = usize::try_from(length).unwrap_or(usize::MAX);
            let most = most.min(BUFFER_BYTES);
            match self.read(&mut buffer[..most])? {
                0 => return Err(cut_off()),
                count => {
                    skep_files::reserve::check(file, count as u64)?;
                    file.write_all_at(&buffer[..count], offset)?;
                    offset += count as u64;
                    length -= count as u64;
                }
            }
        }
        self.buffer = buffer;
        Ok(())
    }

    /// Reads what follows the last entry, so that the sender can finish.
    pub fn finish(mut self) -> io::Result<()> {
        io::copy(&mut self.inner, &mut io::sink()).map(drop)
    }

    fn expect(&mut self, size: u64) {
        self.left = size;
        self.padding = size.wrapping_neg() % BLOCK as u64;
    }

    fn skip_content(&mut self) -> io::Result<()> {
        let rest = self.left.saturating_add(self.padding);
        let passed = io::copy(&mut self.inner.by_ref().take(rest), &mut io::sink())?;
        // Some leave the last padding away.
        if passed < self.left {
            return Err(cut_off());
        }
        (self.left, self.padding) = (0, 0);
        Ok(())
    }

    /// Returns the next header. There is none at the end, which is a block of zeros or the end of the
    /// stream.
    fn header(&mut self) -> io::Result<Option<Header>> {
        let mut header = Header::new_old();
        let block = header.as_mut_bytes();
        let mut filled = 0;
        while filled < BLOCK {
            match self.inner.read(&mut block[filled..])? {
                0 if filled == 0 => return Ok(None),
                0 => return Err(cut_off()),
                count => filled += count,
            }
        }
        if block.iter().all(|byte| *byte == 0) {
            return Ok(None);
        }
        match number(&header.as_old().cksum)? == checksum(header.as_bytes()) {
            true => Ok(Some(header)),
            false => Err(invalid_header()),
        }
    }

    fn extension(&mut self, size: u64) -> io::Result<Vec<u8>> {
        if size > MAX_EXTENSION_BYTES {
            let what = format!("an archive with a name or extension of {size} bytes");
            return Err(io::Error::new(io::ErrorKind::InvalidData, what));
        }
        self.expect(size);
        let mut bytes = Vec::new();
        self.read_to_end(&mut bytes)?;
        match bytes.len() as u64 == size {
            true => Ok(bytes),
            false => Err(cut_off()),
        }
    }

    fn entry(&mut self, header: &Header, extensions: Extensions) -> io::Result<Entry> {
        let Extensions {
            name,
            link,
            records,
        } = extensions;
        let of_record = |key: &str| records.get(key).map(<[u8]>::to_vec);
        let name = of_record("GNU.sparse.name")
            .or_else(|| of_record("path"))
            .or(name.map(until_nul))
            .unwrap_or_else(|| header.path_bytes().into_owned());
        let link = of_record("linkpath")
            .or(link.map(until_nul))
            .or_else(|| header.link_name_bytes().map(|link| link.into_owned()));
        let kind = match header.entry_type() {
            // The oldest format has no kinds: a trailing slash marks a directory. GNU's incremental
            // archives have a kind for directories with a list.
            EntryType::Regular if name.ends_with(b"/") => EntryType::Directory,
            kind if kind.as_byte() == b'D' => EntryType::Directory,
            kind => kind,
        };
        let size = match records.number("size") {
            Some(size) => size,
            None => size_of(header)?,
        };
        // Of these only the header counts, whatever it says of a size.
        let has_content = !matches!(
            header.entry_type(),
            EntryType::Link
                | EntryType::Symlink
                | EntryType::Char
                | EntryType::Block
                | EntryType::Directory
                | EntryType::Fifo
        );
        self.expect(if has_content { size } else { 0 });
        let map = self.map(header, &records)?;
        Ok(Entry {
            path: OsString::from_vec(name).into(),
            kind,
            target: link.map(|link| OsString::from_vec(link).into()),
            mode: non_negative(&header.as_old().mode)?,
            uid: match records.number("uid") {
                Some(uid) => uid,
                None => non_negative(&header.as_old().uid)?,
            },
            gid: match records.number("gid") {
                Some(gid) => gid,
                None => non_negative(&header.as_old().gid)?,
            },
            mtime: mtime(header, &records)?,
            xattrs: xattrs(&records),
            device: (
                header.device_major().ok().flatten().unwrap_or(0),
                header.device_minor().ok().flatten().unwrap_or(0),
            ),
            size: map.as_ref().map_or(self.left, |map| map.real_bytes),
            map,
        })
    }

    /// Where the content of a file with holes belongs.
    fn map(&mut self, header: &Header, records: &Records) -> io::Result<Option<DataMap>> {
        if header.entry_type() == EntryType::GNUSparse {
            return DataMap::of_header(&mut self.inner, header, self.left).map(Some);
        }
        if records.number("GNU.sparse.major") == Some(1) {
            let (map, taken) = DataMap::read(&mut self.inner, records, self.left)?;
            self.left -= taken;
            return Ok(Some(map));
        }
        let is_sparse = records
            .iter()
            .any(|(key, _)| key.starts_with("GNU.sparse."));
        match is_sparse {
            true => DataMap::of_records(records, self.left).map(Some),
            false => Ok(None),
        }
    }
}

impl<R: Read> Read for Reader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let most = usize::try_from(self.left).unwrap_or(usize::MAX);
        let most = most.min(buffer.len());
        let count = self.inner.read(&mut buffer[..most])?;
        self.left -= count as u64;
        Ok(count)
    }
}

fn cut_off() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "unexpected EOF")
}

#[cfg(test)]
mod tests;
