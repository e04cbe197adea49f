//! Compresses content, and reads what restic compressed.

use std::io::Read as _;

/// Shorter content gains nothing.
const LEAST: usize = 64;
const LEVEL: i32 = 1;
/// A frame's window is at most 128 MiB.
const MAX_WINDOW_LOG: u32 = 27;

/// The compressed content, if that is shorter.
///
/// The result is decompressed and compared first, so that corruption is not found only by a restore.
pub fn compress(content: &[u8]) -> Option<Vec<u8>> {
    if content.len() < LEAST {
        return None;
    }
    let compressed = zstd::bulk::compress(content, LEVEL).ok()?;
    let is_intact = || decompress(&compressed, content.len()).is_ok_and(|it| it == content);
    (compressed.len() < content.len() && is_intact()).then_some(compressed)
}

/// The content that was compressed, of no more than `most` bytes.
pub fn decompress(compressed: &[u8], most: usize) -> Result<Vec<u8>, String> {
    let mut decoder = zstd::Decoder::with_buffer(compressed).map_err(|error| error.to_string())?;
    let limited = decoder.window_log_max(MAX_WINDOW_LOG);
    limited.map_err(|error| error.to_string())?;
    let mut content = Vec::with_capacity(most.min(16 << 20));
    let read = decoder.take(most as u64 + 1).read_to_end(&mut content);
    read.map_err(|error| error.to_string())?;
    match content.len() <= most {
        true => Ok(content),
        false => Err(format!("it has more than {most} bytes")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_does_not_get_shorter_stays_as_it_is() {
        let text = "one row of a table\n".repeat(10_000);
        let compressed = compress(text.as_bytes()).unwrap();
        assert!(compressed.len() * 10 < text.len());
        assert_eq!(
            decompress(&compressed, text.len()).unwrap(),
            text.as_bytes()
        );
        assert!(decompress(&compressed, text.len() - 1).is_err());
        let noise: Vec<u8> = (0..8)
            .flat_map(|_| crate::crypto::random::<32768>())
            .collect();
        assert_eq!(compress(&noise), None);
        assert_eq!(compress(b"short"), None);
    }

    #[test]
    fn content_of_any_length_with_few_symbols_is_compressed() {
        let mut state = 1_u64;
        let mut below = |limit: u64| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            (state >> 33) % limit
        };
        for bits in 10..=22 {
            let (length, symbols) = ((1 << bits) + below(1 << bits), 1 + below(4));
            let byte = |_| u8::try_from(below(symbols)).unwrap();
            let content: Vec<u8> = (0..length).map(byte).collect();
            let compressed = compress(&content).unwrap();
            assert!(decompress(&compressed, content.len()).unwrap() == content);
        }
    }
}
