//! One page of a boltdb file: its header and elements.

use super::{BoltError, Root};

const HEADER_BYTES: usize = 16;
const ELEMENT_BYTES: usize = 16;
const BRANCH: u16 = 1;
const LEAF: u16 = 2;
const MAGIC: u32 = 0xed0c_daed;
const VERSION: u32 = 2;
/// Length of a meta page from its magic number to its checksum.
const META_BYTES: usize = 56;
/// Pages are as large as those of the machine that made the file.
const PAGE_BYTES: std::ops::RangeInclusive<usize> = 128..=1 << 20;

/// The contents of a meta page, one of the first two.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Meta {
    pub page_bytes: usize,
    /// The page of the bucket that holds all others.
    pub root: u64,
    transaction: u64,
}

impl Meta {
    /// The valid meta page with the higher transaction.
    pub fn newest(content: &[u8]) -> Option<Self> {
        let first = Self::read(content, 0);
        // If the first is damaged, the page size is unknown, and so is the offset of the second.
        let sizes = match first {
            Some(first) => vec![first.page_bytes],
            None => (7..=20).map(|bits| 1 << bits).collect(),
        };
        let mut second = sizes.into_iter().filter_map(|size| {
            let second = Self::read(content, size)?;
            (second.page_bytes == size).then_some(second)
        });
        let both = first.into_iter().chain(second.next());
        both.max_by_key(|meta| meta.transaction)
    }

    fn read(content: &[u8], at: usize) -> Option<Self> {
        let meta = content.get(at + HEADER_BYTES..)?.get(..META_BYTES + 8)?;
        let page_bytes = usize::try_from(u32_at(meta, 8)?).ok()?;
        let is_ours = u32_at(meta, 0)? == MAGIC
            && u32_at(meta, 4)? == VERSION
            && PAGE_BYTES.contains(&page_bytes)
            && u64_at(meta, META_BYTES)? == sum(&meta[..META_BYTES]);
        is_ours.then_some(Self {
            page_bytes,
            root: u64_at(meta, 16)?,
            transaction: u64_at(meta, 48)?,
        })
    }
}

/// FNV-1a, of 64 bits.
fn sum(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |sum, byte| {
        (sum ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

/// Writes valid checksums into the first two pages, so that a fuzzer gets past them.
pub(crate) fn fix_checksums(content: &mut [u8], page_bytes: usize) {
    for at in [0, page_bytes] {
        let meta = content.get_mut(at + HEADER_BYTES..);
        let Some(meta) = meta.and_then(|meta| meta.get_mut(..META_BYTES + 8)) else {
            return;
        };
        let sum = sum(&meta[..META_BYTES]);
        meta[META_BYTES..].copy_from_slice(&sum.to_le_bytes());
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Page<'a> {
    content: &'a [u8],
    kind: u16,
    count: usize,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Leaf<'a> {
    pub is_bucket: bool,
    pub key: &'a [u8],
    pub value: &'a [u8],
}

/// Where the entries of a bucket begin, by its value.
pub(super) fn root_of(value: &[u8]) -> Result<Root<'_>, BoltError> {
    let cut = BoltError::Damaged("a bucket without a root");
    match (u64_at(value, 0), value.get(16..)) {
        (Some(0), Some(inline)) => Page::read(inline).map(Root::Inline),
        (Some(number), Some(_)) => Ok(Root::Page(number)),
        _ => Err(cut),
    }
}

impl<'a> Page<'a> {
    /// A page of a file by its number.
    pub fn of(content: &'a [u8], page_bytes: usize, number: u64) -> Result<Self, BoltError> {
        let beyond = BoltError::Damaged("a page beyond the end of the file");
        let start = usize::try_from(number).ok();
        let start = start.and_then(|number| number.checked_mul(page_bytes));
        let Some(content) = start.and_then(|start| content.get(start..)) else {
            return Err(beyond);
        };
        if u64_at(content, 0) != Some(number) {
            return Err(BoltError::Damaged("a page has the wrong number"));
        }
        let more = u32_at(content, 12).and_then(|more| usize::try_from(more).ok());
        let bytes = more.and_then(|more| more.checked_add(1)?.checked_mul(page_bytes));
        match bytes.and_then(|bytes| content.get(..bytes)) {
            Some(content) => Self::read(content),
            None => Err(beyond),
        }
    }

    fn read(content: &'a [u8]) -> Result<Self, BoltError> {
        match (u16_at(content, 8), u16_at(content, 10)) {
            (Some(kind), Some(count)) if content.len() >= HEADER_BYTES => Ok(Self {
                content,
                kind,
                count: usize::from(count),
            }),
            _ => Err(BoltError::Damaged("a page without a header")),
        }
    }

    pub fn is_branch(&self) -> Result<bool, BoltError> {
        match self.kind {
            BRANCH => Ok(true),
            LEAF => Ok(false),
            _ => Err(BoltError::Damaged("unexpected page type in a bucket")),
        }
    }

    pub fn count(&self) -> usize {
        self.count
    }

    /// The first key of a page below, and its number.
    pub fn branch(&self, at: usize) -> Result<(&'a [u8], u64), BoltError> {
        let element = self.element(at)?;
        let key = part(element, u32_at(element, 0), u32_at(element, 4))?;
        let number = u64_at(element, 8);
        Ok((key, number.ok_or(CUT)?))
    }

    pub fn leaf(&self, at: usize) -> Result<Leaf<'a>, BoltError> {
        if self.kind != LEAF {
            return Err(BoltError::Damaged("unexpected page type in a bucket"));
        }
        let element = self.element(at)?;
        let (start, key_bytes) = (u32_at(element, 4), u32_at(element, 8));
        let key = part(element, start, key_bytes)?;
        let after = start.zip(key_bytes);
        let after = after.and_then(|(start, bytes)| start.checked_add(bytes));
        Ok(Leaf {
            is_bucket: u32_at(element, 0).ok_or(CUT)? & 1 == 1,
            key,
            value: part(element, after, u32_at(element, 12))?,
        })
    }

    /// The page below that has a key, if any has it.
    pub fn branch_of(&self, key: &[u8]) -> Result<Option<u64>, BoltError> {
        let after = self.first(|at| Ok(self.branch(at)?.0 > key))?;
        match after.checked_sub(1) {
            Some(at) => Ok(Some(self.branch(at)?.1)),
            None => Ok(None),
        }
    }

    pub fn leaf_of(&self, key: &[u8]) -> Result<Option<Leaf<'a>>, BoltError> {
        let at = self.first(|at| Ok(self.leaf(at)?.key >= key))?;
        if at == self.count {
            return Ok(None);
        }
        let leaf = self.leaf(at)?;
        Ok((leaf.key == key).then_some(leaf))
    }

    /// Binary search for the first element for which `holds` is true.
    fn first(&self, holds: impl Fn(usize) -> Result<bool, BoltError>) -> Result<usize, BoltError> {
        let (mut start, mut end) = (0, self.count);
        while start < end {
            let middle = start.midpoint(end);
            match holds(middle)? {
                true => end = middle,
                false => start = middle + 1,
            }
        }
        Ok(start)
    }

    /// From an element on, to the end of the page: positions in it count from there.
    fn element(&self, at: usize) -> Result<&'a [u8], BoltError> {
        self.content
            .get(HEADER_BYTES + at * ELEMENT_BYTES..)
            .ok_or(CUT)
    }
}

const CUT: BoltError = BoltError::Damaged("an element beyond the end of its page");

fn part(element: &[u8], start: Option<u32>, bytes: Option<u32>) -> Result<&[u8], BoltError> {
    let start = usize::try_from(start.ok_or(CUT)?).map_err(|_| CUT)?;
    let bytes = usize::try_from(bytes.ok_or(CUT)?).map_err(|_| CUT)?;
    let part = element.get(start..).and_then(|rest| rest.get(..bytes));
    part.ok_or(CUT)
}

fn u16_at(bytes: &[u8], at: usize) -> Option<u16> {
    let bytes = bytes.get(at..)?.first_chunk()?;
    Some(u16::from_le_bytes(*bytes))
}

fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    let bytes = bytes.get(at..)?.first_chunk()?;
    Some(u32::from_le_bytes(*bytes))
}

fn u64_at(bytes: &[u8], at: usize) -> Option<u64> {
    let bytes = bytes.get(at..)?.first_chunk()?;
    Some(u64::from_le_bytes(*bytes))
}
