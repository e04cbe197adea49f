//! A file of etcd's log: records in frames, with a running checksum across all files.
//!
//! ```text
//! frame:   length u64 LE | Record | 0 to 7 zeros, so that frames begin at multiples of 8
//!          length: bits 0-55 of the record; if bit 63 is set, bits 56-58 of the zeros. 0: no more frames
//! Record:  1 kind | 2 CRC-32C of the data of this record and of all before it | 3 data
//! kinds:   1 metadata  2 entry  3 hard state  4 sum of the file before  5 snapshot's place in the log
//! ```

use prost::Message;

use super::sum::crc32c;

const LENGTH_BITS: u64 = 56;
const PADDING_FLAG: u64 = 1 << 63;
const ALIGNMENT: usize = 8;
/// Disks write whole sectors. An unwritten one is all zeros, because the file was preallocated with zeros.
const SECTOR: usize = 512;

pub(crate) const METADATA: i64 = 1;
pub(crate) const ENTRY: i64 = 2;
pub(crate) const HARD_STATE: i64 = 3;
pub(crate) const SUM: i64 = 4;
pub(crate) const SNAPSHOT: i64 = 5;

/// A record of the log.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Record {
    #[prost(int64, optional, tag = "1")]
    pub(crate) kind: Option<i64>,
    #[prost(uint32, optional, tag = "2")]
    pub(crate) sum: Option<u32>,
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub(crate) data: Option<bytes::Bytes>,
}

/// The records of a file.
#[derive(Debug, Default)]
pub(crate) struct Segment {
    pub(crate) records: Vec<Record>,
    /// The byte at which a write was interrupted, if one was.
    pub(crate) torn_at: Option<usize>,
}

/// Acknowledged data that is corrupt.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Damage {
    pub(crate) offset: usize,
    pub(crate) what: &'static str,
}

/// Reads a file. `sum` is the checksum of the files before it, or `None` if they are not read.
pub(crate) fn read(bytes: &[u8], sum: &mut Option<u32>) -> Result<Segment, Damage> {
    let mut segment = Segment::default();
    let mut at = 0;
    while let Some(head) = bytes.get(at..).and_then(<[u8]>::first_chunk::<8>) {
        let head = u64::from_le_bytes(*head);
        if head == 0 {
            break;
        }
        let length = usize::try_from(head & ((1 << LENGTH_BITS) - 1)).unwrap_or(usize::MAX);
        let padding = match head & PADDING_FLAG {
            0 => 0,
            _ => usize::from(head.to_be_bytes()[0] & 7),
        };
        let begin = at + size_of::<u64>();
        let end = begin.checked_add(length);
        let Some(body) = end.and_then(|end| bytes.get(begin..end)) else {
            segment.torn_at = Some(at);
            break;
        };
        match check(body, sum) {
            Ok(record) => segment.records.push(record),
            Err(_) if is_torn(body, begin) => {
                segment.torn_at = Some(at);
                break;
            }
            Err(what) => return Err(Damage { offset: at, what }),
        }
        at = begin + length + padding;
    }
    Ok(segment)
}

fn check(body: &[u8], sum: &mut Option<u32>) -> Result<Record, &'static str> {
    let record = Record::decode(body).map_err(|_| "a record cannot be decoded")?;
    let told = record.sum.unwrap_or_default();
    let is_right = match (record.kind, *sum) {
        (Some(SUM), None) => true,
        (Some(SUM), Some(before)) => told == before,
        (_, before) => crc32c(before.unwrap_or_default(), data_of(&record)) == told,
    };
    if !is_right {
        return Err("a record's checksum is wrong");
    }
    *sum = Some(told);
    Ok(record)
}

fn data_of(record: &Record) -> &[u8] {
    record.data.as_deref().unwrap_or_default()
}

/// Whether a sector of a record was never written.
fn is_torn(body: &[u8], begin: usize) -> bool {
    let first = SECTOR - begin % SECTOR;
    let (head, rest) = body.split_at(first.min(body.len()));
    std::iter::once(head)
        .chain(rest.chunks(SECTOR))
        .any(|sector| sector.iter().all(|byte| *byte == 0))
}

/// A file that is being written.
#[derive(Debug, Default)]
pub(crate) struct SegmentWriter {
    pub(crate) bytes: Vec<u8>,
    sum: u32,
}

impl SegmentWriter {
    pub(crate) fn put(&mut self, kind: i64, data: Option<Vec<u8>>) {
        self.sum = crc32c(self.sum, data.as_deref().unwrap_or_default());
        let record = Record {
            kind: Some(kind),
            sum: Some(self.sum),
            data: data.map(bytes::Bytes::from),
        };
        let length = record.encoded_len();
        let padding = length.next_multiple_of(ALIGNMENT) - length;
        let mut head = (length as u64).to_le_bytes();
        if padding > 0 {
            head[7] = 0x80 | u8::try_from(padding).expect("fewer than 8");
        }
        self.bytes.extend_from_slice(&head);
        self.bytes.extend(record.encode_to_vec());
        self.bytes.resize(self.bytes.len() + padding, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written() -> Vec<u8> {
        let mut file = SegmentWriter::default();
        file.put(SUM, None);
        for length in [0, 1, 2, 3, 700, 5000] {
            file.put(ENTRY, Some(vec![7; length]));
        }
        file.bytes
    }

    #[test]
    fn records_are_read_as_they_were_written() {
        let mut bytes = written();
        assert_eq!(bytes.len() % ALIGNMENT, 0);
        // Room made ahead.
        bytes.resize(bytes.len() + 4096, 0);
        let mut sum = None;
        let segment = read(&bytes, &mut sum).unwrap();
        let lengths: Vec<usize> = segment.records.iter().map(|r| data_of(r).len()).collect();
        assert_eq!(lengths, [0, 0, 1, 2, 3, 700, 5000]);
        assert_eq!(segment.torn_at, None);
        // The next file says what the sum was, and another one does not fit.
        let mut next = SegmentWriter {
            sum: sum.unwrap(),
            ..Default::default()
        };
        next.put(SUM, None);
        assert!(read(&next.bytes, &mut sum.clone()).is_ok());
        assert!(read(&next.bytes, &mut Some(1)).is_err());
    }

    #[test]
    fn an_interrupted_write_is_no_damage() {
        let bytes = written();
        let whole = read(&bytes, &mut None).unwrap().records.len();
        let cut = read(&bytes[..bytes.len() - 9], &mut None).unwrap();
        assert_eq!(cut.records.len(), whole - 1);
        let mut lost = bytes.clone();
        let sector = bytes.len() / SECTOR * SECTOR - SECTOR;
        lost[sector..sector + SECTOR].fill(0);
        let lost = read(&lost, &mut None).unwrap();
        assert_eq!(lost.records.len(), whole - 1);
        assert!(lost.torn_at.is_some());
    }

    #[test]
    fn a_changed_byte_is_damage() {
        let mut bytes = written();
        let last = bytes.len() - 100;
        bytes[last] ^= 1;
        let damage = read(&bytes, &mut None).unwrap_err();
        assert_eq!(damage.what, "a record's checksum is wrong");
    }
}
