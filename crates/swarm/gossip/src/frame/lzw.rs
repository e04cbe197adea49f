//! Decompresses LZW as GIF has it: lowest bit first, literals of eight bits, codes of up to twelve.

use weezl::decode::Decoder;
use weezl::{BitOrder, LzwStatus};

const LITERAL_BITS: u8 = 8;

/// Returns the decompressed data. None if the input is damaged, or expands to more than `limit` bytes.
pub(crate) fn read(mut bytes: &[u8], limit: usize) -> Option<Vec<u8>> {
    let mut decoder = Decoder::new(BitOrder::Lsb, LITERAL_BITS);
    let (mut out, mut chunk) = (Vec::new(), [0; 4096]);
    loop {
        let step = decoder.decode_bytes(bytes, &mut chunk);
        let status = step.status.ok()?;
        if out.len() + step.consumed_out > limit {
            return None;
        }
        out.extend_from_slice(&chunk[..step.consumed_out]);
        bytes = &bytes[step.consumed_in..];
        match status {
            LzwStatus::Ok => {}
            // The end code is optional.
            LzwStatus::Done | LzwStatus::NoProgress => return Some(out),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub fn compress(text: &[u8]) -> Vec<u8> {
        let mut encoder = weezl::encode::Encoder::new(BitOrder::Lsb, LITERAL_BITS);
        encoder.encode(text).unwrap()
    }

    #[test]
    fn output_is_limited() {
        let text: Vec<u8> = (0..=255).cycle().take(1000).collect();
        assert_eq!(read(&compress(&text), 1000), Some(text.clone()));
        assert_eq!(read(&compress(&text), 999), None);
        assert_eq!(read(&compress(&vec![0; 1 << 20]), 1 << 16), None);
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
