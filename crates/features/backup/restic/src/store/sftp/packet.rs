//! Packets of SFTP, version 3: a length, a type, and fields.

use std::io;

/// No server sends longer ones.
pub(super) const MAX: usize = 4 << 20;

pub(super) const INIT: u8 = 1;
pub(super) const VERSION: u8 = 2;
pub(super) const OPEN: u8 = 3;
pub(super) const CLOSE: u8 = 4;
pub(super) const READ: u8 = 5;
pub(super) const WRITE: u8 = 6;
pub(super) const OPENDIR: u8 = 11;
pub(super) const READDIR: u8 = 12;
pub(super) const REMOVE: u8 = 13;
pub(super) const MKDIR: u8 = 14;
pub(super) const RENAME: u8 = 18;
pub(super) const EXTENDED: u8 = 200;

const STATUS: u8 = 101;
const HANDLE: u8 = 102;
const DATA: u8 = 103;
const NAME: u8 = 104;

/// A packet that is being written.
pub(super) struct Outgoing(Vec<u8>);

impl Outgoing {
    pub(super) fn new(kind: u8) -> Self {
        Self(vec![0, 0, 0, 0, kind])
    }

    pub(super) fn number(mut self, number: u32) -> Self {
        self.0.extend_from_slice(&number.to_be_bytes());
        self
    }

    pub(super) fn long(mut self, number: u64) -> Self {
        self.0.extend_from_slice(&number.to_be_bytes());
        self
    }

    pub(super) fn text(self, text: impl AsRef<[u8]>) -> Self {
        let text = text.as_ref();
        let mut packet = self.number(u32::try_from(text.len()).unwrap_or(u32::MAX));
        packet.0.extend_from_slice(text);
        packet
    }

    pub(super) fn finish(mut self) -> Vec<u8> {
        let length = u32::try_from(self.0.len() - 4).unwrap_or(u32::MAX);
        self.0[..4].copy_from_slice(&length.to_be_bytes());
        self.0
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Done,
    End,
    Failed(io::ErrorKind, String),
    Handle(Vec<u8>),
    Data(Vec<u8>),
    Names(Vec<Entry>),
}

/// An entry of a folder.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub name: String,
    pub size: u64,
    pub is_folder: bool,
}

struct Incoming<'a>(&'a [u8]);

impl<'a> Incoming<'a> {
    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(taken)
    }

    fn number(&mut self) -> Option<u32> {
        Some(u32::from_be_bytes(self.take(4)?.try_into().ok()?))
    }

    fn text(&mut self) -> Option<&'a [u8]> {
        let length = self.number()?;
        self.take(length as usize)
    }

    /// The size of a file, and whether it is a folder.
    fn attributes(&mut self) -> Option<(u64, bool)> {
        let flags = self.number()?;
        let mut size = 0;
        if flags & 1 != 0 {
            size = u64::from_be_bytes(self.take(8)?.try_into().ok()?);
        }
        if flags & 2 != 0 {
            self.take(8)?;
        }
        let mode = if flags & 4 != 0 { self.number()? } else { 0 };
        if flags & 8 != 0 {
            self.take(8)?;
        }
        if flags & (1 << 31) != 0 {
            for _ in 0..self.number()? {
                self.text()?;
                self.text()?;
            }
        }
        Some((size, mode & 0o170_000 == 0o040_000))
    }
}

/// The extensions that a server announces in its greeting. `None` for any other packet.
pub(crate) fn read_version(packet: &[u8]) -> Option<Vec<String>> {
    let mut packet = Incoming(packet.strip_prefix(&[VERSION])?);
    packet.number()?;
    let mut extensions = Vec::new();
    while let Some(name) = packet.text() {
        extensions.push(String::from_utf8_lossy(name).into_owned());
        packet.text()?;
    }
    Some(extensions)
}

/// An answer, and the number of the request that it is for.
pub(crate) fn read_answer(packet: &[u8]) -> Option<(u32, Answer)> {
    let (kind, rest) = packet.split_first()?;
    let mut packet = Incoming(rest);
    let id = packet.number()?;
    let answer = match *kind {
        STATUS => {
            let code = packet.number()?;
            let said = packet.text().unwrap_or_default();
            let said = String::from_utf8_lossy(said).into_owned();
            match code {
                0 => Answer::Done,
                1 => Answer::End,
                2 => Answer::Failed(io::ErrorKind::NotFound, said),
                3 => Answer::Failed(io::ErrorKind::PermissionDenied, said),
                _ => Answer::Failed(io::ErrorKind::Other, said),
            }
        }
        HANDLE => Answer::Handle(packet.text()?.to_vec()),
        DATA => Answer::Data(packet.text()?.to_vec()),
        NAME => {
            let mut entries = Vec::new();
            for _ in 0..packet.number()? {
                let name = String::from_utf8_lossy(packet.text()?).into_owned();
                packet.text()?;
                let (size, is_folder) = packet.attributes()?;
                entries.push(Entry {
                    name,
                    size,
                    is_folder,
                });
            }
            Answer::Names(entries)
        }
        _ => return None,
    };
    Some((id, answer))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_read_and_what_is_cut_off_is_none() {
        let names = Outgoing::new(NAME)
            .number(7)
            .number(1)
            .text("data")
            .text("drwx data");
        let names = names.number(1 | 4).long(4096).number(0o040_755).finish();
        let entry = Entry {
            name: "data".to_owned(),
            size: 4096,
            is_folder: true,
        };
        assert_eq!(
            read_answer(&names[4..]),
            Some((7, Answer::Names(vec![entry])))
        );
        for end in 0..names.len() - 4 {
            assert_eq!(read_answer(&names[4..4 + end]), None);
        }
        let status = Outgoing::new(STATUS)
            .number(1)
            .number(2)
            .text("No such file")
            .finish();
        let missing = Answer::Failed(io::ErrorKind::NotFound, "No such file".to_owned());
        assert_eq!(read_answer(&status[4..]), Some((1, missing)));
    }
}
