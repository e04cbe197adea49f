//! Maps of sparse files: where their data lies. Archives encode the map in one of GNU tar's four forms.

use std::fs::File;
use std::io::{self, Read};

use rustix::fs::SeekFrom;
use rustix::io::Errno;
use tar::{GnuExtSparseHeader, GnuSparseHeader, Header};

use super::records::Records;

/// The largest number of parts that is accepted.
const MAX_PARTS: usize = 1 << 20;
const BLOCK: usize = 512;

/// Offset and length.
pub(super) type DataRange = (u64, u64);

/// The data regions of a sparse file of the given size.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct DataMap {
    pub parts: Vec<DataRange>,
    pub real_bytes: u64,
}

fn bad(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("sparse file: {why}"))
}

impl DataMap {
    /// Checks that parts follow each other within the file, and are what the archive holds.
    pub fn new(parts: Vec<DataRange>, real_bytes: u64, stored_bytes: u64) -> io::Result<Self> {
        let (mut end, mut sum) = (0, 0u64);
        for (offset, length) in &parts {
            if *offset < end {
                return Err(bad("its parts overlap"));
            }
            end = offset
                .checked_add(*length)
                .filter(|end| *end <= real_bytes)
                .ok_or_else(|| bad("a region extends past the end of the file"))?;
            sum += length;
        }
        match sum == stored_bytes {
            true => Ok(Self { parts, real_bytes }),
            false => Err(bad("its regions do not match the data in the archive")),
        }
    }

    /// The map of GNU's own form: four parts in the header, further ones in blocks after it.
    pub fn of_header(from: &mut impl Read, header: &Header, stored_bytes: u64) -> io::Result<Self> {
        let gnu = header
            .as_gnu()
            .ok_or_else(|| bad("its header is not in GNU format"))?;
        let mut parts = Vec::new();
        let mut add = |all: &[GnuSparseHeader]| -> io::Result<()> {
            for part in all.iter().filter(|part| !part.is_empty()) {
                parts.push((part.offset()?, part.length()?));
            }
            match parts.len() <= MAX_PARTS {
                true => Ok(()),
                false => Err(bad("its map is unterminated")),
            }
        };
        add(&gnu.sparse)?;
        let mut goes_on = gnu.is_extended();
        while goes_on {
            let mut more = GnuExtSparseHeader::new();
            from.read_exact(more.as_mut_bytes())?;
            add(more.sparse())?;
            goes_on = more.is_extended();
        }
        Self::new(parts, gnu.real_size()?, stored_bytes)
    }

    /// The map of PAX forms 0.0 and 0.1, which is stored in the records.
    pub fn of_records(records: &Records, stored_bytes: u64) -> io::Result<Self> {
        let numbers = |text: &[u8]| -> io::Result<Vec<u64>> {
            let text = std::str::from_utf8(text).map_err(|_| bad("its map is not text"))?;
            let number = |part: &str| {
                part.parse::<u64>()
                    .map_err(|_| bad("its map has no numbers"))
            };
            text.split(',').map(number).collect()
        };
        let all = match records.get("GNU.sparse.map") {
            Some(map) => numbers(map)?,
            None => {
                let keys = ["GNU.sparse.offset", "GNU.sparse.numbytes"];
                let values = records.iter().filter(|(key, _)| keys.contains(key));
                let values = values.map(|(_, value)| numbers(value));
                values.collect::<io::Result<Vec<_>>>()?.concat()
            }
        };
        Self::new(pairs(&all)?, real_bytes(records)?, stored_bytes)
    }

    /// Reads the map of PAX form 1.0, which is stored before the data: numbers, one a line, padded to a
    /// block. The first number is the count of parts. Also returns how many bytes the map took.
    pub fn read(
        from: &mut impl Read,
        records: &Records,
        content_bytes: u64,
    ) -> io::Result<(Self, u64)> {
        let (mut numbers, mut number, mut taken) = (Vec::<u64>::new(), None::<u64>, 0);
        let mut block = [0; BLOCK];
        loop {
            from.read_exact(&mut block)?;
            taken += BLOCK as u64;
            for byte in block {
                match byte {
                    b'0'..=b'9' => {
                        let digit = u64::from(byte - b'0');
                        let more = number.unwrap_or(0).checked_mul(10);
                        let more = more.and_then(|number| number.checked_add(digit));
                        number = Some(more.ok_or_else(|| bad("its map has too large a number"))?);
                    }
                    b'\n' => numbers.extend(number.take()),
                    _ => {}
                }
                let count = numbers.first().copied().unwrap_or(u64::MAX);
                if count <= MAX_PARTS as u64 && numbers.len() as u64 == 1 + 2 * count {
                    let stored = content_bytes.checked_sub(taken);
                    let stored = stored.ok_or_else(|| bad("its map is longer than the entry"))?;
                    let map = Self::new(pairs(&numbers[1..])?, real_bytes(records)?, stored)?;
                    return Ok((map, taken));
                }
            }
            if numbers.len() > 2 * MAX_PARTS || taken >= content_bytes {
                return Err(bad("its map is unterminated"));
            }
        }
    }

    pub fn written(&self) -> Vec<u8> {
        let mut text = format!("{}\n", self.parts.len());
        for (offset, length) in &self.parts {
            text += &format!("{offset}\n{length}\n");
        }
        let mut bytes = text.into_bytes();
        bytes.resize(bytes.len().next_multiple_of(BLOCK), 0);
        bytes
    }

    pub fn data_bytes(&self) -> u64 {
        self.parts.iter().map(|(_, length)| length).sum()
    }

    /// Maps the data of a file. There is no map when the holes are too small to matter.
    pub fn of_file(file: &File, real_bytes: u64, used_bytes: u64) -> Option<Self> {
        const WORTH_BYTES: u64 = 64 << 10;
        if used_bytes + WORTH_BYTES > real_bytes {
            return None;
        }
        let (mut parts, mut at) = (Vec::new(), 0);
        while at < real_bytes {
            let begin = match rustix::fs::seek(file, SeekFrom::Data(at)) {
                Ok(begin) => begin.min(real_bytes),
                // Nothing but a hole from here on.
                Err(Errno::NXIO) => break,
                Err(_) => return None,
            };
            at = rustix::fs::seek(file, SeekFrom::Hole(begin)).ok()?;
            at = at.min(real_bytes);
            if at > begin {
                parts.push((begin, at - begin));
            }
            if parts.len() > MAX_PARTS {
                return None;
            }
        }
        // An empty last part marks the end of the file for readers that go by parts.
        parts.push((real_bytes, 0));
        let map = Self { parts, real_bytes };
        (map.data_bytes() + WORTH_BYTES <= real_bytes).then_some(map)
    }
}

fn pairs(numbers: &[u64]) -> io::Result<Vec<DataRange>> {
    let (pairs, rest) = numbers.as_chunks::<2>();
    match rest.is_empty() && pairs.len() <= MAX_PARTS {
        true => Ok(pairs
            .iter()
            .map(|[offset, length]| (*offset, *length))
            .collect()),
        false => Err(bad("its map is incomplete")),
    }
}

fn real_bytes(records: &Records) -> io::Result<u64> {
    let size = records.number("GNU.sparse.realsize");
    size.or_else(|| records.number("GNU.sparse.size"))
        .ok_or_else(|| bad("its size is unknown"))
}
