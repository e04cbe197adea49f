//! Reads Zstandard streams: a sequence of frames, some of which hold no content.

use std::io::{self, BufRead, Read};

use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

/// The largest window of a frame: the default limit of the `zstd` program.
const MAX_WINDOW_BYTES: u64 = 128 << 20;

/// Reads what all frames of a stream hold.
pub(super) struct ZstdReader<R> {
    stream: R,
    decoder: FrameDecoder,
    is_in_frame: bool,
}

impl<R: BufRead> ZstdReader<R> {
    pub(super) fn new(stream: R) -> Self {
        let mut decoder = FrameDecoder::new();
        decoder.set_max_window_size(MAX_WINDOW_BYTES);
        Self {
            stream,
            decoder,
            is_in_frame: false,
        }
    }

    /// Begins the next frame that has content; false at the stream's end.
    fn next_frame(&mut self) -> io::Result<bool> {
        while !self.stream.fill_buf()?.is_empty() {
            match self.decoder.init(&mut self.stream) {
                Ok(()) => return Ok(true),
                Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                    length,
                    ..
                })) => {
                    let mut skipped = self.stream.by_ref().take(length.into());
                    if io::copy(&mut skipped, &mut io::sink())? < length.into() {
                        return Err(io::ErrorKind::UnexpectedEof.into());
                    }
                }
                Err(error) => return Err(io::Error::new(io::ErrorKind::InvalidData, error)),
            }
        }
        Ok(false)
    }
}

impl<R: BufRead> Read for ZstdReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() {
            return Ok(0);
        }
        loop {
            if self.decoder.can_collect() > 0 {
                return self.decoder.read(buffer);
            }
            if !self.is_in_frame || self.decoder.is_finished() {
                self.is_in_frame = self.next_frame()?;
                if !self.is_in_frame {
                    return Ok(0);
                }
                continue;
            }
            self.decoder
                .decode_blocks(&mut self.stream, BlockDecodingStrategy::UptoBlocks(1))
                .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        }
    }
}

#[cfg(test)]
mod tests {
    use ruzstd::encoding::{CompressionLevel, compress_to_vec};

    use super::*;

    fn frame(text: &[u8]) -> Vec<u8> {
        compress_to_vec(text, CompressionLevel::Fastest)
    }

    fn read(stream: &[u8]) -> io::Result<Vec<u8>> {
        let mut all = Vec::new();
        ZstdReader::new(stream).read_to_end(&mut all)?;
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
}
