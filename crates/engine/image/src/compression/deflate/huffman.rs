//! Huffman codes: frequent symbols get short codes.

/// A code as it is written, its first bit lowest, and its length.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Code {
    pub(super) bits: u16,
    pub(super) length: u8,
}

/// Chooses the lengths of codes by how often each symbol occurs. None is longer than `most`; at least two
/// symbols get one, since not all readers take less.
pub(super) fn lengths<const N: usize>(counts: &[u32; N], most: usize) -> [u8; N] {
    let mut used = [(0_u32, 0_u16); N];
    let mut length = 0;
    for (symbol, count) in (0..).zip(counts) {
        if *count > 0 {
            used[length] = (*count, symbol);
            length += 1;
        }
    }
    for (symbol, count) in (0..).zip(counts).take(2) {
        if length < 2 && *count == 0 {
            used[length] = (1, symbol);
            length += 1;
        }
    }
    let used = &mut used[..length];
    used.sort_unstable();
    let mut per_length = [0_usize; 16];
    let mut tree = [0_u32; N];
    let tree = &mut tree[..length];
    for (weight, (count, _)) in tree.iter_mut().zip(&*used) {
        *weight = *count;
    }
    depths(tree);
    for depth in &*tree {
        per_length[most.min(*depth as usize)] += 1;
    }
    shorten(&mut per_length, most);
    let mut chosen = [0; N];
    let mut symbols = used.iter().rev();
    for (length, count) in (0..).zip(per_length) {
        for (_, symbol) in symbols.by_ref().take(count) {
            chosen[usize::from(*symbol)] = length;
        }
    }
    chosen
}

/// Turns weights, the lightest first, into the depths of their leaves in the best tree, the deepest first:
/// the method of Moffat and Katajainen, which needs no memory but this.
fn depths(tree: &mut [u32]) {
    let count = tree.len();
    // Weights of inner nodes take the place of leaves that have a parent; then parents take theirs.
    let (mut leaf, mut root) = (0, 0);
    for next in 0..count - 1 {
        let mut weight = 0;
        for _ in 0..2 {
            if leaf >= count || (root < next && tree[root] < tree[leaf]) {
                weight += tree[root];
                tree[root] = next as u32;
                root += 1;
            } else {
                weight += tree[leaf];
                if leaf > next {
                    tree[leaf] = 0;
                }
                leaf += 1;
            }
        }
        tree[next] = weight;
    }
    // Depths of inner nodes, from the root down.
    tree[count - 2] = 0;
    for node in (0..count - 2).rev() {
        tree[node] = tree[tree[node] as usize] + 1;
    }
    // Whatever is not an inner node at some depth is a leaf there.
    let (mut free, mut depth, mut inner, mut next) = (1, 0, count - 1, count);
    while free > 0 {
        let mut nodes = 0;
        while inner > 0 && tree[inner - 1] == depth {
            nodes += 1;
            inner -= 1;
        }
        for _ in nodes..free {
            next -= 1;
            tree[next] = depth;
        }
        free = 2 * nodes;
        depth += 1;
    }
}

/// Codes were cut to the longest length: others become longer until all have room.
fn shorten(per_length: &mut [usize; 16], most: usize) {
    let room = 1 << most;
    let taken = |counts: &[usize; 16]| -> usize {
        let each = counts.iter().enumerate().skip(1);
        each.map(|(length, count)| count << (most.max(length) - length))
            .sum()
    };
    let mut all = taken(per_length);
    while all > room {
        // One of the longest goes beside one that is a bit longer than before.
        let longest = (1..most).rev().find(|length| per_length[*length] > 0);
        let Some(length) = longest else { return };
        per_length[most] -= 1;
        per_length[length] -= 1;
        per_length[length + 1] += 2;
        all -= 1;
    }
}

/// The codes that follow from their lengths.
pub(super) fn codes<const N: usize>(lengths: &[u8; N]) -> [Code; N] {
    let mut per_length = [0_u16; 16];
    for length in lengths {
        per_length[usize::from(*length)] += 1;
    }
    per_length[0] = 0;
    let mut next = [0_u16; 16];
    for length in 1..16 {
        next[length] = (next[length - 1] + per_length[length - 1]) << 1;
    }
    let mut codes = [Code::default(); N];
    for (code, length) in codes.iter_mut().zip(lengths) {
        if *length == 0 {
            continue;
        }
        let bits = &mut next[usize::from(*length)];
        *code = Code {
            bits: bits.reverse_bits() >> (16 - length),
            length: *length,
        };
        *bits += 1;
    }
    codes
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What a complete set of codes takes, as a part of the room for the longest.
    fn room(lengths: &[u8]) -> u32 {
        let used = lengths.iter().filter(|length| **length > 0);
        used.map(|length| 1 << (15 - length)).sum()
    }

    #[test]
    fn frequent_symbols_have_short_codes() {
        assert_eq!(lengths(&[5, 0, 1, 1, 2], 15), [1, 0, 3, 3, 2]);
        assert_eq!(lengths(&[1, 1, 1, 1], 15), [2; 4]);
        let shown = codes(&[1, 0, 3, 3, 2]).map(|code| (code.bits, code.length));
        assert_eq!(shown, [(0, 1), (0, 0), (0b011, 3), (0b111, 3), (0b01, 2)]);
    }

    #[test]
    fn fewer_than_two_symbols_get_company() {
        assert_eq!(lengths(&[0; 4], 15), [1, 1, 0, 0]);
        assert_eq!(lengths(&[7, 0, 0, 0], 15), [1, 1, 0, 0]);
        assert_eq!(lengths(&[0, 0, 0, 7], 15), [1, 0, 0, 1]);
    }

    #[test]
    fn no_code_is_longer_than_allowed_and_none_is_wasted() {
        // The deepest tree: each symbol as frequent as all before it together.
        let mut counts = [0_u32; 24];
        let (mut last, mut next) = (1, 1);
        for count in &mut counts {
            *count = last;
            (last, next) = (next, last + next);
        }
        for most in [5, 7, 15] {
            let lengths = lengths(&counts, most);
            assert_eq!(
                lengths.iter().max().map(|longest| usize::from(*longest)),
                Some(most)
            );
            assert!(lengths.is_sorted_by(|rarer, more_frequent| rarer >= more_frequent));
            assert_eq!(room(&lengths), 1 << 15);
        }
    }
}
