//! Reads Zstandard streams: a sequence of frames, some of which hold no content.

use std::io::{self, BufRead};

/// A frame's window is at most 128 MiB, the default limit of the `zstd` program.
const MAX_WINDOW_LOG: u32 = 27;

/// Decompresses all frames of a stream.
pub(super) fn decoder<R: BufRead>(stream: R) -> io::Result<zstd::Decoder<'static, R>> {
    let mut decoder = zstd::Decoder::with_buffer(stream)?;
    decoder.window_log_max(MAX_WINDOW_LOG)?;
    Ok(decoder)
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    fn frame(text: &[u8]) -> Vec<u8> {
        zstd::bulk::compress(text, 1).unwrap()
    }

    fn read(stream: &[u8]) -> io::Result<Vec<u8>> {
        let mut all = Vec::new();
        decoder(stream)?.read_to_end(&mut all)?;
        Ok(all)
    }

    #[test]
    fn all_frames_are_read_and_those_without_content_passed_over() {
        let long = b"a line of a file\n".repeat(50_000);
        let mut stream = frame(&long);
        stream.extend(0x184D_2A50_u32.to_le_bytes());
        stream.extend(3_u32.to_le_bytes());
        stream.extend(b"toc");
        stream.extend(frame(b""));
        stream.extend(frame(b"the end"));
        let mut right = long;
        right.extend(b"the end");
        assert!(read(&stream).unwrap() == right);
    }

    #[test]
    fn a_stream_that_breaks_off_is_an_error() {
        let whole = frame(&b"0123456789".repeat(1_000));
        assert!(read(&whole[..whole.len() - 6]).is_err());
        let skipped = [0x50, 0x2a, 0x4d, 0x18, 9, 0, 0, 0, b'x'];
        assert!(read(&skipped).is_err());
    }

    #[test]
    fn a_window_above_the_limit_is_refused() {
        // The magic number, no flags, the window, and one raw block.
        let with_window = |log: u8| [0x28, 0xb5, 0x2f, 0xfd, 0, (log - 10) << 3, 9, 0, 0, b'x'];
        assert_eq!(read(&with_window(27)).unwrap(), b"x");
        assert!(read(&with_window(28)).is_err());
    }
}
