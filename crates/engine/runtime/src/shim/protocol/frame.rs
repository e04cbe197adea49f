//! Frames, which carry messages and streams:
//!
//! ```text
//!  0        4      5                 5 + length
//!  +--------+------+-----------------+
//!  | length | kind | payload         |   length: u32, little endian, of the payload alone
//!  +--------+------+-----------------+
//! ```

use serde::Serialize;

use super::{Event, MAX_PAYLOAD, Reply, Request};

const HEADER_BYTES: usize = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Kind {
    /// [`Request`] as JSON.
    Request = 0,
    /// [`Reply`] as JSON.
    Reply = 1,
    /// [`Event`] as JSON.
    Event = 2,
    /// Bytes for the standard input of what this connection is attached to.
    Stdin = 3,
    Stdout = 4,
    Stderr = 5,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    pub kind: Kind,
    pub payload: Vec<u8>,
}

/// A frame that cannot be understood; the connection is of no further use.
#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    /// Longer than [`MAX_PAYLOAD`].
    #[error("frame of {0} bytes is longer than {MAX_PAYLOAD}")]
    TooLong(usize),
    /// Not a [`Kind`].
    #[error("unknown frame kind {0}")]
    UnknownKind(u8),
    /// Wrong kind at this place.
    #[error("expected a frame of kind {expected:?}, got {got:?}")]
    Unexpected { expected: Kind, got: Kind },
    /// The JSON does not fit.
    #[error("decode {kind:?} frame: {source}")]
    Decode {
        kind: Kind,
        source: serde_json::Error,
    },
}

impl Kind {
    fn from_byte(byte: u8) -> Result<Self, FrameError> {
        Ok(match byte {
            0 => Self::Request,
            1 => Self::Reply,
            2 => Self::Event,
            3 => Self::Stdin,
            4 => Self::Stdout,
            5 => Self::Stderr,
            other => return Err(FrameError::UnknownKind(other)),
        })
    }
}

/// Appends a frame to `out`.
pub fn encode(kind: Kind, payload: &[u8], out: &mut Vec<u8>) {
    let length = u32::try_from(payload.len()).expect("payloads are bounded by MAX_PAYLOAD");
    out.reserve(HEADER_BYTES + payload.len());
    out.extend_from_slice(&length.to_le_bytes());
    out.push(kind as u8);
    out.extend_from_slice(payload);
}

pub(super) fn encode_json<T: Serialize>(kind: Kind, value: &T) -> Vec<u8> {
    let payload = serde_json::to_vec(value).expect("protocol types always serialise");
    let mut out = Vec::new();
    encode(kind, &payload, &mut out);
    out
}

impl Frame {
    fn json<T: serde::de::DeserializeOwned>(&self, expected: Kind) -> Result<T, FrameError> {
        if self.kind != expected {
            return Err(FrameError::Unexpected {
                expected,
                got: self.kind,
            });
        }
        serde_json::from_slice(&self.payload).map_err(|source| FrameError::Decode {
            kind: self.kind,
            source,
        })
    }

    pub fn request(&self) -> Result<Request, FrameError> {
        self.json(Kind::Request)
    }

    pub fn reply(&self) -> Result<Reply, FrameError> {
        self.json(Kind::Reply)
    }

    pub fn event(&self) -> Result<Event, FrameError> {
        self.json(Kind::Event)
    }
}

/// Cuts a byte stream into frames. Holds at most one unfinished frame.
#[derive(Debug, Default)]
pub struct Decoder {
    buffer: Vec<u8>,
    start: usize,
}

impl Decoder {
    /// Takes bytes as they came from the socket.
    pub fn push(&mut self, bytes: &[u8]) {
        if self.start > 0 {
            self.buffer.drain(..self.start);
            self.start = 0;
        }
        self.buffer.extend_from_slice(bytes);
    }

    /// The next whole frame, if there is one.
    pub fn next_frame(&mut self) -> Result<Option<Frame>, FrameError> {
        let rest = &self.buffer[self.start..];
        let Some(header) = rest.first_chunk::<HEADER_BYTES>() else {
            return Ok(None);
        };
        let length = u32::from_le_bytes([header[0], header[1], header[2], header[3]]) as usize;
        if length > MAX_PAYLOAD {
            return Err(FrameError::TooLong(length));
        }
        let kind = Kind::from_byte(header[4])?;
        let Some(payload) = rest.get(HEADER_BYTES..HEADER_BYTES + length) else {
            return Ok(None);
        };
        let frame = Frame {
            kind,
            payload: payload.to_vec(),
        };
        self.start += HEADER_BYTES + length;
        if self.start == self.buffer.len() {
            // Also gives back what a long frame took.
            self.buffer = Vec::new();
            self.start = 0;
        }
        Ok(Some(frame))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_survive_any_cut_of_the_stream() {
        let mut bytes = Request::Start.to_bytes();
        encode(Kind::Stdin, b"hello", &mut bytes);
        bytes.extend(Request::Hello.to_bytes());
        for step in 1..bytes.len() {
            let mut decoder = Decoder::default();
            let mut frames = Vec::new();
            for part in bytes.chunks(step) {
                decoder.push(part);
                while let Some(frame) = decoder.next_frame().unwrap() {
                    frames.push(frame);
                }
            }
            assert_eq!(frames.len(), 3);
            assert_eq!(frames[0].request().unwrap(), Request::Start);
            assert_eq!(
                frames[1],
                Frame {
                    kind: Kind::Stdin,
                    payload: b"hello".to_vec()
                }
            );
            assert_eq!(frames[2].request().unwrap(), Request::Hello);
        }
    }

    #[test]
    fn any_bytes_are_frames_or_an_error() {
        let mut seed = 1u64;
        for _ in 0..20_000 {
            let mut random = || {
                seed = seed
                    .wrapping_mul(6_364_136_223_846_793_005)
                    .wrapping_add(1_442_695_040_888_963_407);
                u8::try_from(seed >> 33 & 0xff).unwrap()
            };
            let mut decoder = Decoder::default();
            let mut bytes: Vec<u8> = (0..random() % 40).map(|_| random()).collect();
            if bytes.len() > 4 && random() % 4 != 0 {
                // Mostly plausible headers.
                bytes[..5].copy_from_slice(&[random() % 32, 0, 0, 0, random() % 7]);
            }
            decoder.push(&bytes);
            while let Ok(Some(frame)) = decoder.next_frame() {
                let _ = (frame.request(), frame.reply(), frame.event());
            }
        }
    }

    #[test]
    fn a_long_frame_is_refused_by_its_header() {
        let mut decoder = Decoder::default();
        decoder.push(&[0xff, 0xff, 0xff, 0x7f, 0]);
        assert!(matches!(decoder.next_frame(), Err(FrameError::TooLong(_))));
    }

    #[test]
    fn an_unknown_kind_is_refused() {
        let mut decoder = Decoder::default();
        decoder.push(&[0, 0, 0, 0, 77]);
        assert!(matches!(
            decoder.next_frame(),
            Err(FrameError::UnknownKind(77))
        ));
    }

    #[test]
    fn a_wrong_kind_names_expected_and_got() {
        let frame = Frame {
            kind: Kind::Stdout,
            payload: vec![],
        };
        assert_eq!(
            frame.reply().unwrap_err().to_string(),
            "expected a frame of kind Reply, got Stdout"
        );
    }
}
