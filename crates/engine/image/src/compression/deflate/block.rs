//! One block: what was found in its bytes, and the shortest way to write that.

use super::bits::BitWriter;
use super::huffman::{Code, codes, lengths};
use super::symbols::{DISTANCES, END_OF_BLOCK, LITERALS, of_distance, of_length};

/// The order in which the lengths of the code length codes are written; rarely used ones come last.
const CODE_LENGTH_ORDER: [usize; 19] = [
    16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15,
];

/// Literal bytes, followed by a match.
#[derive(Debug, Clone, Copy)]
struct Sequence {
    literals: u32,
    length: u16,
    distance: u16,
}

#[derive(Debug)]
pub(super) struct Block {
    sequences: Vec<Sequence>,
    literals: [u32; LITERALS],
    distances: [u32; DISTANCES],
    /// The bits that follow the symbols of its matches.
    extra_bits: u32,
}

impl Default for Block {
    fn default() -> Self {
        Self {
            sequences: Vec::new(),
            literals: [0; LITERALS],
            distances: [0; DISTANCES],
            extra_bits: 0,
        }
    }
}

impl Block {
    #[inline(always)]
    pub(super) fn add(&mut self, literals: &[u8], length: usize, distance: usize) {
        self.count(literals);
        let symbols = (of_length(length), of_distance(distance));
        self.literals[symbols.0.number] += 1;
        self.distances[symbols.1.number] += 1;
        self.extra_bits += symbols.0.extra_bits + symbols.1.extra_bits;
        self.sequences.push(Sequence {
            literals: literals.len() as u32,
            length: length as u16,
            distance: distance as u16,
        });
    }

    /// The bytes after the last match.
    pub(super) fn end(&mut self, literals: &[u8]) {
        self.count(literals);
        self.literals[END_OF_BLOCK] += 1;
    }

    #[inline(always)]
    fn count(&mut self, literals: &[u8]) {
        for byte in literals {
            self.literals[usize::from(*byte)] += 1;
        }
    }

    /// Writes the block, and is empty again.
    pub(super) fn write(&mut self, bytes: &[u8], out: &mut BitWriter) {
        let own = Codes::chosen(&self.literals, &self.distances);
        let header = Header::of(&own);
        let own_bits = header.size() + self.size(&own);
        let fixed = Codes::fixed();
        let fixed_bits = self.size(&fixed);
        let stored_bits = 8 * (bytes.len() + 5);
        if stored_bits <= own_bits.min(fixed_bits) {
            out.store(bytes);
        } else {
            out.reserve(own_bits.min(fixed_bits) + 64);
            if own_bits < fixed_bits {
                out.add(0b100, 3);
                header.write(out);
                self.write_with(&own, bytes, out);
            } else {
                out.add(0b010, 3);
                self.write_with(&fixed, bytes, out);
            }
        }
        self.sequences.clear();
        self.literals.fill(0);
        self.distances.fill(0);
        self.extra_bits = 0;
    }

    /// How many bits its content takes with these codes.
    fn size(&self, codes: &Codes) -> usize {
        let literals = self.literals.iter().zip(&codes.literals);
        let distances = self.distances.iter().zip(&codes.distances);
        let each = |(count, code): (&u32, &Code)| *count as usize * usize::from(code.length);
        self.extra_bits as usize + literals.chain(distances).map(each).sum::<usize>()
    }

    fn write_with(&self, codes: &Codes, bytes: &[u8], out: &mut BitWriter) {
        let mut rest = bytes;
        for sequence in &self.sequences {
            let (literals, after) = rest.split_at(sequence.literals as usize);
            write_literals(codes, literals, out);
            let length = of_length(sequence.length.into());
            let distance = of_distance(sequence.distance.into());
            out.flush();
            out.code(codes.literals[length.number]);
            out.add(length.extra, length.extra_bits);
            out.code(codes.distances[distance.number]);
            out.add(distance.extra, distance.extra_bits);
            out.flush();
            rest = &after[usize::from(sequence.length)..];
        }
        write_literals(codes, rest, out);
        out.code(codes.literals[END_OF_BLOCK]);
        out.flush();
    }
}

#[inline(always)]
fn write_literals(codes: &Codes, literals: &[u8], out: &mut BitWriter) {
    let (threes, rest) = literals.as_chunks::<3>();
    for three in threes {
        for byte in three {
            out.code(codes.literals[usize::from(*byte)]);
        }
        out.flush();
    }
    for byte in rest {
        out.code(codes.literals[usize::from(*byte)]);
    }
    out.flush();
}

impl BitWriter {
    #[inline(always)]
    fn code(&mut self, code: Code) {
        self.add(code.bits.into(), code.length.into());
    }
}

/// Codes for the content of a block.
#[derive(Debug)]
struct Codes {
    literals: [Code; LITERALS],
    distances: [Code; DISTANCES],
}

impl Codes {
    fn chosen(literals: &[u32; LITERALS], distances: &[u32; DISTANCES]) -> Self {
        Self {
            literals: codes(&lengths(literals, 15)),
            distances: codes(&lengths(distances, 15)),
        }
    }

    fn fixed() -> Self {
        let mut lengths = [8; LITERALS + 2];
        lengths[144..256].fill(9);
        lengths[256..280].fill(7);
        let all = codes(&lengths);
        let mut literals = [Code::default(); LITERALS];
        literals.copy_from_slice(&all[..LITERALS]);
        Self {
            literals,
            distances: codes(&[5; DISTANCES]),
        }
    }
}

/// The lengths of a block's own codes, as they are written before it.
#[derive(Debug)]
struct Header {
    literals: usize,
    distances: usize,
    /// Symbols, with what follows them and in how many bits.
    symbols: Vec<(u8, u8, u8)>,
    codes: [Code; 19],
    written: usize,
}

impl Header {
    fn of(codes_of: &Codes) -> Self {
        let used = |codes: &[Code]| codes.iter().rposition(|code| code.length > 0);
        let literals = used(&codes_of.literals).map_or(257, |last| 257.max(last + 1));
        let distances = used(&codes_of.distances).map_or(1, |last| last + 1);
        let all: Vec<u8> = codes_of.literals[..literals]
            .iter()
            .chain(&codes_of.distances[..distances])
            .map(|code| code.length)
            .collect();
        let mut symbols = Vec::with_capacity(all.len());
        for run in all.chunk_by(|left, right| left == right) {
            pack(run[0], run.len(), &mut symbols);
        }
        let mut counts = [0; 19];
        for (symbol, _, _) in &symbols {
            counts[usize::from(*symbol)] += 1;
        }
        let codes = codes(&lengths(&counts, 7));
        let last = CODE_LENGTH_ORDER
            .iter()
            .rposition(|symbol| codes[*symbol].length > 0);
        Self {
            literals,
            distances,
            symbols,
            codes,
            written: last.map_or(4, |last| 4.max(last + 1)),
        }
    }

    fn size(&self) -> usize {
        let each = |(symbol, _, bits): &(u8, u8, u8)| {
            usize::from(self.codes[usize::from(*symbol)].length + bits)
        };
        14 + 3 * self.written + self.symbols.iter().map(each).sum::<usize>()
    }

    fn write(&self, out: &mut BitWriter) {
        out.add((self.literals - 257) as u64, 5);
        out.add((self.distances - 1) as u64, 5);
        out.add((self.written - 4) as u64, 4);
        out.flush();
        for symbol in &CODE_LENGTH_ORDER[..self.written] {
            out.add(self.codes[*symbol].length.into(), 3);
            out.flush();
        }
        for (symbol, extra, bits) in &self.symbols {
            out.code(self.codes[usize::from(*symbol)]);
            out.add((*extra).into(), (*bits).into());
            out.flush();
        }
    }
}

/// Writes so many codes of one length: runs have symbols of their own.
fn pack(length: u8, mut count: usize, symbols: &mut Vec<(u8, u8, u8)>) {
    if length > 0 {
        symbols.push((length, 0, 0));
        count -= 1;
    }
    while count >= 3 {
        let (most, least, symbol, bits) = match (length, count) {
            (0, 11..) => (138, 11, 18, 7),
            (0, _) => (10, 3, 17, 3),
            _ => (6, 3, 16, 2),
        };
        let taken = count.min(most);
        symbols.push((symbol, (taken - least) as u8, bits));
        count -= taken;
    }
    for _ in 0..count {
        symbols.push((length, 0, 0));
    }
}
