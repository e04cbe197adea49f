//! Ranges of an image, in whole blocks.

use std::collections::BTreeMap;

/// Bytes from `offset` on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Range {
    pub offset: u64,
    pub length: u64,
}

/// A set of bytes, kept as ranges that do not touch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ranges {
    /// The end of each range by its beginning.
    ends: BTreeMap<u64, u64>,
}

impl Ranges {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.ends.iter().map(|(start, end)| end - start).sum()
    }

    pub fn add(&mut self, range: Range) {
        let (mut start, mut end) = (range.offset, range.offset.saturating_add(range.length));
        if start == end {
            return;
        }
        // One that begins before and reaches in.
        if let Some((before, until)) = self.ends.range(..=start).next_back()
            && *until >= start
        {
            (start, end) = (*before, end.max(*until));
        }
        while let Some((next, until)) = self.ends.range(start..=end).next() {
            let (next, until) = (*next, *until);
            end = end.max(until);
            self.ends.remove(&next);
        }
        self.ends.insert(start, end);
    }

    pub fn add_all(&mut self, others: &Self) {
        others.iter(u64::MAX).for_each(|range| self.add(range));
    }

    #[must_use]
    pub fn overlaps(&self, range: Range) -> bool {
        let mut before = self.ends.range(..range.offset.saturating_add(range.length));
        before
            .next_back()
            .is_some_and(|(_, end)| *end > range.offset)
    }

    /// The ranges in order, in pieces of at most `longest` bytes.
    pub fn iter(&self, longest: u64) -> impl Iterator<Item = Range> {
        self.ends.iter().flat_map(move |(start, end)| {
            let next = move |at: &u64| Some(at + longest.min(end - at)).filter(|at| at < end);
            std::iter::successors(Some(*start), next).map(move |offset| Range {
                offset,
                length: longest.min(end - offset),
            })
        })
    }
}

impl FromIterator<Range> for Ranges {
    fn from_iter<T: IntoIterator<Item = Range>>(ranges: T) -> Self {
        let mut all = Self::default();
        ranges.into_iter().for_each(|range| all.add(range));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_that_touch_become_one() {
        let range = |(offset, length)| Range { offset, length };
        let check = |given: &[(u64, u64)], expect: &[(u64, u64)]| {
            let ranges: Ranges = given.iter().copied().map(range).collect();
            let found: Vec<Range> = ranges.iter(u64::MAX).collect();
            assert_eq!(found, expect.iter().copied().map(range).collect::<Vec<_>>());
        };
        check(&[(0, 4), (8, 4)], &[(0, 4), (8, 4)]);
        check(&[(0, 4), (8, 4), (4, 4)], &[(0, 12)]);
        check(&[(4, 4), (0, 100)], &[(0, 100)]);
        check(&[(0, 100), (4, 4)], &[(0, 100)]);
        check(&[(8, 4), (20, 4), (10, 12)], &[(8, 16)]);
        check(&[(3, 0)], &[]);
    }

    #[test]
    fn long_ranges_come_in_pieces() {
        let ranges: Ranges = [Range {
            offset: 10,
            length: 25,
        }]
        .into_iter()
        .collect();
        let pieces: Vec<u64> = ranges.iter(10).map(|range| range.length).collect();
        assert_eq!((pieces, ranges.bytes()), (vec![10, 10, 5], 25));
    }
}
