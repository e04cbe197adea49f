//! Reads LZW as GIF has it: lowest bit first, literals of eight bits, codes of up to twelve.

const CLEAR: u16 = 256;
const END: u16 = 257;
const FIRST_WIDTH: u32 = 9;
const LAST_WIDTH: u32 = 12;

/// What the codes of the moment stand for: an earlier code, and one byte more.
struct Table {
    before: Vec<u16>,
    last: Vec<u8>,
}

impl Table {
    fn new() -> Table {
        let literals = 0..=END;
        Table {
            before: vec![0; usize::from(END) + 1],
            last: literals
                .map(|code| u8::try_from(code).unwrap_or_default())
                .collect(),
        }
    }

    fn clear(&mut self) {
        self.before.truncate(usize::from(END) + 1);
        self.last.truncate(usize::from(END) + 1);
    }

    fn len(&self) -> usize {
        self.last.len()
    }

    fn add(&mut self, before: u16, last: u8) {
        if self.len() < 1 << LAST_WIDTH {
            self.before.push(before);
            self.last.push(last);
        }
    }

    /// Appends what a code stands for, and returns its first byte.
    fn write(&self, mut code: u16, out: &mut Vec<u8>) -> Option<u8> {
        let start = out.len();
        while code > END {
            out.push(*self.last.get(usize::from(code))?);
            code = *self.before.get(usize::from(code))?;
        }
        let first = u8::try_from(code).ok()?;
        out.push(first);
        out[start..].reverse();
        Some(first)
    }
}

/// The text behind the bytes. None if they are damaged, or stand for more than `limit` bytes.
pub(crate) fn read(bytes: &[u8], limit: usize) -> Option<Vec<u8>> {
    let (mut table, mut out) = (Table::new(), Vec::new());
    let (mut width, mut bits, mut count) = (FIRST_WIDTH, 0u32, 0);
    let mut last: Option<u16> = None;
    for byte in bytes {
        bits |= u32::from(*byte) << count;
        count += 8;
        while count >= width {
            let code = u16::try_from(bits & ((1 << width) - 1)).ok()?;
            bits >>= width;
            count -= width;
            if code == END {
                return Some(out);
            }
            if code == CLEAR {
                table.clear();
                (width, last) = (FIRST_WIDTH, None);
                continue;
            }
            match last {
                None => {
                    table.write(code, &mut out)?;
                }
                Some(before) if usize::from(code) < table.len() => {
                    let first = table.write(code, &mut out)?;
                    table.add(before, first);
                }
                // The code that is about to be made: the last text, and its own first byte.
                Some(before) if usize::from(code) == table.len() => {
                    let first = table.write(before, &mut out)?;
                    out.push(first);
                    table.add(before, first);
                }
                Some(_) => return None,
            }
            if table.len() == 1 << width && width < LAST_WIDTH {
                width += 1;
            }
            last = Some(code);
            if out.len() > limit {
                return None;
            }
        }
    }
    Some(out)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Writes without compression: literals only, and a clear code before the codes grow.
    pub fn write_plain(text: &[u8]) -> Vec<u8> {
        let (mut out, mut bits, mut count) = (Vec::new(), 0u64, 0);
        let chunks = text.chunks(200).flat_map(|chunk| {
            let literals = chunk.iter().map(|byte| u64::from(*byte));
            std::iter::once(u64::from(CLEAR)).chain(literals)
        });
        for code in chunks.chain([u64::from(END)]) {
            bits |= code << count;
            count += FIRST_WIDTH;
            while count >= 8 {
                out.push((bits & 0xff) as u8);
                bits >>= 8;
                count -= 8;
            }
        }
        out.push((bits & 0xff) as u8);
        out
    }

    #[test]
    fn literals_are_read() {
        let text: Vec<u8> = (0..=255).cycle().take(1000).collect();
        assert_eq!(read(&write_plain(&text), 1000), Some(text.clone()));
        assert_eq!(read(&write_plain(&text), 900), None);
    }

    #[test]
    fn codes_grow_and_stand_for_texts_that_were_there() {
        // As Go's compress/lzw writes 700 times "a": codes 256, 97, 258, 259 and so on.
        let mut codes = vec![256u32, 97];
        let mut length = 1;
        while length < 700 {
            let next = u32::try_from(codes.len()).unwrap() + 256;
            codes.push(next);
            length += codes.len() - 1;
        }
        let (mut bytes, mut bits, mut count) = (Vec::new(), 0u64, 0);
        for code in codes.into_iter().chain([257]) {
            bits |= u64::from(code) << count;
            count += 9;
            while count >= 8 {
                bytes.push((bits & 0xff) as u8);
                bits >>= 8;
                count -= 8;
            }
        }
        bytes.push((bits & 0xff) as u8);
        assert_eq!(read(&bytes, 10_000), Some(vec![b'a'; length]));
    }

    #[test]
    fn a_code_that_nobody_has_made_is_refused() {
        // 256, 97, 300 in nine bits each.
        let bits = 256u64 | (97 << 9) | (300 << 18);
        assert_eq!(read(&bits.to_le_bytes()[..4], 100), None);
    }
}
