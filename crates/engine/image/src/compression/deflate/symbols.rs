//! Symbols for lengths and distances, and the bits that follow them.

pub(super) const LITERALS: usize = 286;
pub(super) const DISTANCES: usize = 30;
pub(super) const END_OF_BLOCK: usize = 256;

const MIN_LENGTH: usize = 3;
const MAX_LENGTH: usize = 258;

/// What stands for a number: its symbol, and how much it is above the least that the symbol stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Symbol {
    pub(super) number: usize,
    pub(super) extra: u64,
    pub(super) extra_bits: u32,
}

/// Lengths from 3 to 258.
const LENGTHS: [(u16, u8, u8); MAX_LENGTH - MIN_LENGTH + 1] = {
    let mut all = [(0, 0, 0); MAX_LENGTH - MIN_LENGTH + 1];
    let mut at = 0;
    while at < all.len() {
        all[at] = if at < 8 {
            (257 + at as u16, 0, 0)
        } else if at == all.len() - 1 {
            (285, 0, 0)
        } else {
            // Four symbols for each power of two.
            let bits = at.ilog2() - 2;
            let number = 257 + 4 * bits as u16 + (at >> bits) as u16;
            (number, (at & ((1 << bits) - 1)) as u8, bits as u8)
        };
        at += 1;
    }
    all
};

#[inline(always)]
pub(super) fn of_length(length: usize) -> Symbol {
    let (number, extra, extra_bits) = LENGTHS[length - MIN_LENGTH];
    Symbol {
        number: number.into(),
        extra: extra.into(),
        extra_bits: extra_bits.into(),
    }
}

/// Distances from 1 on: two symbols for each power of two.
#[inline(always)]
pub(super) fn of_distance(distance: usize) -> Symbol {
    let above = distance - 1;
    if above < 4 {
        return Symbol {
            number: above,
            extra: 0,
            extra_bits: 0,
        };
    }
    let extra_bits = above.ilog2() - 1;
    Symbol {
        number: 2 * extra_bits as usize + (above >> extra_bits),
        extra: (above & ((1 << extra_bits) - 1)) as u64,
        extra_bits,
    }
}
