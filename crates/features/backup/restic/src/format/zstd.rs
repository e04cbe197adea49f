//! Compresses content, and reads what restic compressed.

use std::io::Read as _;

use ruzstd::decoding::StreamingDecoder;
use ruzstd::encoding::{CompressionLevel, compress_to_vec};

/// Shorter content gains nothing.
const LEAST: usize = 64;

/// The compressed content, if that is shorter.
pub(crate) fn compress(content: &[u8]) -> Option<Vec<u8>> {
    if content.len() < LEAST || !is_worth_it(content) {
        return None;
    }
    let compressed = compress_to_vec(content, CompressionLevel::Fastest);
    (compressed.len() < content.len()).then_some(compressed)
}

/// Whether a part from the middle of long content gets smaller: pictures, films and archives do not, and would cost
/// most of a backup's time.
fn is_worth_it(content: &[u8]) -> bool {
    const SAMPLE: usize = 16 << 10;
    if content.len() < 4 * SAMPLE {
        return true;
    }
    let middle = content.len() / 2;
    let sample = &content[middle..middle + SAMPLE];
    compress_to_vec(sample, CompressionLevel::Fastest).len() < SAMPLE / 16 * 15
}

/// The content that was compressed, of no more than `most` bytes.
pub(crate) fn decompress(compressed: &[u8], most: usize) -> Result<Vec<u8>, String> {
    let decoder = StreamingDecoder::new(compressed).map_err(|error| error.to_string())?;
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
            .flat_map(|_| crate::format::crypto::random::<32768>())
            .collect();
        assert_eq!(compress(&noise), None);
        assert_eq!(compress(b"short"), None);
    }
}
