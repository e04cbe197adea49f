//! Content-defined chunking: after a change in the middle of a file, all other chunks are as before.
//!
//! The boundaries are the same as restic's, so that both deduplicate against each other.

mod polynomial;

pub use polynomial::Polynomial;

/// The minimum length of a chunk, except for the last one of a file.
pub const MIN: usize = 512 << 10;
pub const MAX: usize = 8 << 20;
/// How many bytes decide on a cut.
const WINDOW: usize = 64;
/// A cut is where the sum of a window has 20 zeros at its end: after 1 MB on average.
const MASK: u64 = (1 << 20) - 1;

/// Splits the files of a repository into chunks.
pub struct Chunker {
    /// The contribution to the hash of a byte that leaves the window.
    leaves: [u64; 256],
    /// The table for reducing a hash modulo the polynomial.
    reduces: [u64; 256],
    shift: u32,
}

impl std::fmt::Debug for Chunker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Chunker").finish_non_exhaustive()
    }
}

impl Chunker {
    pub fn new(polynomial: Polynomial) -> Self {
        let degree = polynomial.degree().unwrap_or(0);
        let (mut leaves, mut reduces) = ([0; 256], [0; 256]);
        for byte in 0..=255_u8 {
            let after =
                |sum: u64, byte: u8| polynomial.rest_of(u128::from(sum) << 8 | u128::from(byte));
            let index = usize::from(byte);
            leaves[index] = (1..WINDOW).fold(after(0, byte), |sum, _| after(sum, 0));
            let high = u128::from(byte) << degree;
            let rest = polynomial.rest_of(high);
            // The part above the degree fits, since the sum has 8 bits less than the number.
            reduces[index] = rest | (u64::from(byte) << degree);
        }
        Self {
            leaves,
            reduces,
            shift: degree.saturating_sub(8),
        }
    }

    /// The length of the first chunk of `content`, which begins a chunk. `None` if it may go on after the end.
    pub fn cut(&self, content: &[u8]) -> Option<usize> {
        if content.len() < MIN {
            return None;
        }
        let mut window = [0_u8; WINDOW];
        let (mut sum, mut at) = (0_u64, 0);
        let mut slide = |sum: &mut u64, byte: u8| {
            let left = std::mem::replace(&mut window[at], byte);
            at = (at + 1) % WINDOW;
            *sum ^= self.leaves[usize::from(left)];
            let high = (*sum >> self.shift) & 0xff;
            *sum = (*sum << 8 | u64::from(byte)) ^ self.reduces[usize::from(high as u8)];
        };
        // Else a window of zeros would sum up to a cut.
        slide(&mut sum, 1);
        let start = MIN - WINDOW;
        for (length, byte) in content.iter().enumerate().skip(start).take(MAX - start) {
            slide(&mut sum, *byte);
            let length = length + 1;
            if length >= MIN && (sum & MASK == 0 || length == MAX) {
                return Some(length);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunks(chunker: &Chunker, mut content: &[u8]) -> Vec<Vec<u8>> {
        let mut chunks = Vec::new();
        while let Some(length) = chunker.cut(content) {
            chunks.push(content[..length].to_vec());
            content = &content[length..];
        }
        chunks.push(content.to_vec());
        chunks
    }

    #[test]
    fn a_change_leaves_most_chunks_as_they_were() {
        let chunker = Chunker::new(Polynomial(0x003D_A335_8B4D_C173));
        let mut state = 1_u64;
        let mut content: Vec<u8> = (0..24 << 20)
            .map(|_| {
                state = state
                    .wrapping_mul(6_364_136_223_846_793_005)
                    .wrapping_add(1);
                (state >> 56) as u8
            })
            .collect();
        let before = chunks(&chunker, &content);
        assert!(before.len() > 8, "{}", before.len());
        let lengths = before.iter().rev().skip(1).map(Vec::len);
        assert!(lengths.clone().all(|length| (MIN..=MAX).contains(&length)));
        content.insert(12 << 20, 7);
        let after = chunks(&chunker, &content);
        let new = after.iter().filter(|chunk| !before.contains(chunk));
        assert!(new.count() <= 2);
    }
}
