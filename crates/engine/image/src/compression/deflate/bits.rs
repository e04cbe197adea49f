//! Bits in the order of the format: the first is the lowest of its byte.

/// The longest run that one stored block takes.
const STORED_BYTES: usize = 0xffff;

#[derive(Debug, Default)]
pub(super) struct BitWriter {
    bytes: Vec<u8>,
    /// Where the next byte goes; the bytes after it are not valid yet.
    length: usize,
    pending: u64,
    count: u32,
}

impl BitWriter {
    /// Makes room for so many bits, and for what [`Self::flush`] writes ahead.
    pub(super) fn reserve(&mut self, bits: usize) {
        let needed = self.length + bits / 8 + 16;
        if self.bytes.len() < needed {
            self.bytes.resize(needed.max(2 * self.bytes.len()), 0);
        }
    }

    /// Adds bits: at most 56 between two calls of [`Self::flush`].
    #[inline(always)]
    pub(super) fn add(&mut self, bits: u64, count: u32) {
        self.pending |= bits << self.count;
        self.count += count;
    }

    /// Moves whole bytes out.
    #[inline(always)]
    pub(super) fn flush(&mut self) {
        let whole = self.count / 8;
        self.bytes[self.length..self.length + 8].copy_from_slice(&self.pending.to_le_bytes());
        self.length += whole as usize;
        self.pending >>= 8 * whole;
        self.count %= 8;
    }

    /// Ends at a whole byte, if need be with an empty block.
    pub(super) fn align(&mut self) {
        if self.count > 0 {
            self.store_part(&[]);
        }
    }

    pub(super) fn store(&mut self, run: &[u8]) {
        for part in run.chunks(STORED_BYTES) {
            self.store_part(part);
        }
    }

    fn store_part(&mut self, part: &[u8]) {
        self.reserve(8 * part.len() + 64);
        // Not the last block, and of this kind; then whole bytes.
        self.add(0, 3);
        self.add(0, (8 - self.count % 8) % 8);
        let length = part.len() as u64;
        self.add(length | (length ^ 0xffff) << 16, 32);
        self.flush();
        self.bytes[self.length..self.length + part.len()].copy_from_slice(part);
        self.length += part.len();
    }

    pub(super) fn take(&mut self) -> Vec<u8> {
        let taken = self.bytes[..self.length].to_vec();
        self.length = 0;
        taken
    }
}
