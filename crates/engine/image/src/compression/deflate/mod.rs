//! Compresses for speed, in the format of RFC 1951: it takes the first match that it finds, not the best.
//! The libraries that are free and in Rust take half as long again for streams as small.

mod bits;
mod block;
mod huffman;
mod symbols;

use bits::BitWriter;
use block::Block;

/// How far back a match may lie.
pub(super) const WINDOW_BYTES: usize = 32 << 10;
const MIN_MATCH: usize = 4;
const MAX_MATCH: usize = 258;
/// Codes are chosen again for each so many bytes.
const BLOCK_BYTES: usize = 64 << 10;
const HASH_BITS: u32 = 14;
/// Within a match, so many places are looked up later. More of them find little and take long.
const INDEXED_IN_MATCH: usize = 3;
/// After so many bytes (a power of two) without a match, one more is passed over at a time.
const SKIP_BITS: u32 = 7;

/// The last position of each hash. Only the low half of the position is stored, which is enough for the
/// distance.
type Table = [u16; 1 << HASH_BITS];

/// A compressor, with memory that serves one input after the other.
#[derive(Debug)]
pub(super) struct Deflater {
    table: Box<Table>,
    block: Block,
    out: BitWriter,
}

impl Default for Deflater {
    fn default() -> Self {
        Self {
            table: Box::new([0; 1 << HASH_BITS]),
            block: Block::default(),
            out: BitWriter::default(),
        }
    }
}

impl Deflater {
    /// Compresses a part of a stream, from `begin` on; matches may lie before. Gives whole bytes, to which the
    /// next part can be added.
    pub(super) fn compress(&mut self, data: &[u8], begin: usize) -> Vec<u8> {
        // The same input gives the same bytes, whatever was compressed until then.
        self.table.fill(0);
        for at in (0..begin.min(data.len().saturating_sub(MIN_MATCH))).step_by(2) {
            look_up(&mut self.table, four_bytes(data, at), at);
        }
        let mut at = begin;
        while at < data.len() {
            at = self.compress_block(data, at);
        }
        self.out.align();
        self.out.take()
    }

    /// Gives the place where the next block begins.
    fn compress_block(&mut self, data: &[u8], begin: usize) -> usize {
        let table = &mut *self.table;
        let end = data.len().min(begin + BLOCK_BYTES);
        let (mut at, mut literals) = (begin, begin);
        while at < end && at + MIN_MATCH <= data.len() {
            let four = four_bytes(data, at);
            let distance = look_up(table, four, at);
            let before = at.wrapping_sub(distance);
            if distance == 0
                || distance > WINDOW_BYTES
                || before > at
                || four_bytes(data, before) != four
            {
                at += 1 + ((at - literals) >> SKIP_BITS);
                continue;
            }
            let length = MIN_MATCH + common(&data[before + MIN_MATCH..], &data[at + MIN_MATCH..]);
            self.block.add(&data[literals..at], length, distance);
            let next = at + length;
            for within in at + 1..=(at + INDEXED_IN_MATCH).min(data.len() - MIN_MATCH) {
                look_up(table, four_bytes(data, within), within);
            }
            (at, literals) = (next, next);
        }
        // A match may reach beyond the end, and what is passed over as well.
        let end = end.max(literals);
        self.block.end(&data[literals..end]);
        self.block.write(&data[begin..end], &mut self.out);
        end
    }
}

#[inline(always)]
fn four_bytes(data: &[u8], at: usize) -> u32 {
    let bytes = data[at..at + MIN_MATCH].try_into();
    u32::from_le_bytes(bytes.unwrap_or_default())
}

/// Returns the distance to the last position with the same hash, and records the current position.
#[inline(always)]
fn look_up(table: &mut Table, four: u32, at: usize) -> usize {
    let hash = four.wrapping_mul(0x9e37_79b1) >> (32 - HASH_BITS);
    let here = (at & 0xffff) as u16;
    let last = std::mem::replace(&mut table[hash as usize], here);
    here.wrapping_sub(last).into()
}

/// How many bytes two places have in common, up to the longest match.
#[inline(always)]
fn common(left: &[u8], right: &[u8]) -> usize {
    let most = right.len().min(MAX_MATCH - MIN_MATCH);
    let (left, right) = (&left[..most], &right[..most]);
    let mut length = 0;
    for (left, right) in left.as_chunks().0.iter().zip(right.as_chunks().0) {
        let left = u64::from_le_bytes(*left);
        let right = u64::from_le_bytes(*right);
        if left != right {
            return length + (left ^ right).trailing_zeros() as usize / 8;
        }
        length += 8;
    }
    let rest = left[length..].iter().zip(&right[length..]);
    length + rest.take_while(|(left, right)| left == right).count()
}

#[cfg(test)]
pub(super) mod tests {
    use std::io::Read as _;

    use super::*;

    /// Bytes in which nothing comes again, the same each time.
    pub(in crate::compression) fn noise(length: usize) -> Vec<u8> {
        let mut state = 1_u64;
        let next = || {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            state.to_be_bytes()[0]
        };
        std::iter::repeat_with(next).take(length).collect()
    }

    /// Compresses what follows `begin`, which a reader has already.
    #[track_caller]
    fn check(deflater: &mut Deflater, data: &[u8], begin: usize) -> usize {
        let mut compressed = deflater.compress(data, begin);
        let length = compressed.len();
        // The part before, as it is; and an end.
        let mut whole = Deflater::default();
        whole.out.store(&data[..begin]);
        let mut stream = whole.out.take();
        stream.append(&mut compressed);
        stream.extend([3, 0]);
        let mut back = Vec::new();
        let mut reader = flate2::read::DeflateDecoder::new(stream.as_slice());
        reader.read_to_end(&mut back).unwrap();
        assert!(back == data, "{} bytes from {begin}", data.len());
        length
    }

    #[test]
    fn what_is_compressed_comes_back() {
        let noise = noise(300_000);
        let mut deflater = Deflater::default();
        let numbers = noise
            .as_chunks::<4>()
            .0
            .iter()
            .map(|four| four_bytes(four, 0) as usize);
        let mut numbers = numbers.cycle();
        let mut number = || numbers.next().unwrap();
        for round in 0..500 {
            // Words out of few or many letters, of which some come again.
            let letters = [1, 2, 5, 30, 256][round % 5];
            let mut data = Vec::new();
            for _ in 0..number() % 60 {
                let (from, length) = (number() % 200_000, number() % 700);
                let word = &noise[from..from + length];
                let again = data.len().min(length);
                match number() % 3 {
                    0 => data.extend_from_within(data.len() - again..),
                    1 => data.extend(
                        word.iter()
                            .map(|byte| usize::from(*byte) % letters)
                            .map(|letter| letter as u8),
                    ),
                    _ => data.extend_from_slice(word),
                }
            }
            let begin = number() % (data.len() + 1);
            check(&mut deflater, &data, begin);
        }
    }

    #[test]
    fn matches_reach_as_far_and_are_as_long_as_the_format_allows() {
        let noise = noise(2 * MAX_MATCH);
        let mut deflater = Deflater::default();
        let mut apart = |distance: usize| {
            let between = vec![0; distance - noise.len()];
            let data = [&noise[..], &between, &noise].concat();
            check(&mut deflater, &data, distance)
        };
        assert!(apart(WINDOW_BYTES) < 20);
        assert!(apart(WINDOW_BYTES + 1) >= noise.len());
        assert!(check(&mut deflater, &vec![0; BLOCK_BYTES], 0) < 300);
    }

    #[test]
    fn what_is_packed_already_grows_by_no_more_than_its_frame() {
        let noise = noise(300_000);
        assert!(check(&mut Deflater::default(), &noise, 0) < noise.len() + 50);
    }
}
