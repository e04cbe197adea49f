//! Packets and streams as members send them: encrypted, with a checksum, and perhaps compressed.
//!
//! ```text
//! packet:  sealed(messages)
//! stream:  10, u32 length, sealed(message); the first five bytes are sealed too, and sent openly
//! inside:  [12, u32 CRC-32 of the rest] [9, map with "Buf" in LZW] messages
//! ```

mod keyring;
mod lzw;
pub(crate) mod msgpack;

pub use self::keyring::GossipKey;
pub(crate) use self::keyring::{Keyring, OVERHEAD};

const CHECKSUM: u8 = 12;
const COMPRESSED: u8 = 9;
const SEALED: u8 = 10;
/// Bytes before the encrypted part of a stream.
pub(crate) const HEAD_BYTES: usize = 5;
/// The largest text in a stream.
pub(crate) const MAX_STREAM_BYTES: usize = 20 << 20;
const MAX_PACKET_BYTES: usize = 1 << 16;

/// Encrypts the payload of a packet.
pub(crate) fn seal_packet(keys: &Keyring, nonce: [u8; 12], messages: &[u8]) -> Option<Vec<u8>> {
    let mut plain = vec![CHECKSUM];
    plain.extend(crc32fast::hash(messages).to_be_bytes());
    plain.extend(messages);
    keys.seal(nonce, &plain, &[])
}

pub(crate) fn open_packet(keys: &Keyring, packet: &[u8]) -> Option<Vec<u8>> {
    let plain = keys.open(packet, &[])?;
    unwrapped(plain, MAX_PACKET_BYTES)
}

pub(crate) fn seal_stream(keys: &Keyring, nonce: [u8; 12], message: &[u8]) -> Option<Vec<u8>> {
    let length = u32::try_from(message.len() + OVERHEAD).ok()?;
    let mut out = vec![SEALED];
    out.extend(length.to_be_bytes());
    let sealed = keys.seal(nonce, message, &out)?;
    out.extend(sealed);
    Some(out)
}

/// How many bytes follow the head of a stream. None for a stream that is not encrypted, or too long.
pub(crate) fn stream_length(head: [u8; HEAD_BYTES]) -> Option<usize> {
    let [SEALED, length @ ..] = head else {
        return None;
    };
    let length = usize::try_from(u32::from_be_bytes(length)).ok()?;
    (length <= MAX_STREAM_BYTES).then_some(length)
}

pub(crate) fn open_stream(
    keys: &Keyring,
    head: [u8; HEAD_BYTES],
    sealed: &[u8],
) -> Option<Vec<u8>> {
    unwrapped(keys.open(sealed, &head)?, MAX_STREAM_BYTES)
}

/// Checks the sum, and undoes compression.
pub(crate) fn unwrapped(mut plain: Vec<u8>, limit: usize) -> Option<Vec<u8>> {
    if plain.first() == Some(&CHECKSUM) {
        let (sum, rest) = plain.get(1..)?.split_first_chunk::<4>()?;
        if crc32fast::hash(rest) != u32::from_be_bytes(*sum) {
            return None;
        }
        plain.drain(..HEAD_BYTES);
    }
    let Some(mut compressed) = plain.strip_prefix(&[COMPRESSED]) else {
        return Some(plain);
    };
    let fields = msgpack::Fields::read(&mut compressed)?;
    lzw::read(fields.bytes("Buf"), limit)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys() -> Keyring {
        Keyring::new(vec![GossipKey {
            time: 1,
            key: vec![5; 16],
        }])
    }

    #[test]
    fn packets_and_streams_are_read_as_they_were_sent() {
        let packet = seal_packet(&keys(), [1; 12], b"news").unwrap();
        assert_eq!(open_packet(&keys(), &packet).unwrap(), b"news");
        let stream = seal_stream(&keys(), [2; 12], b"state").unwrap();
        let (head, sealed) = stream.split_first_chunk().unwrap();
        assert_eq!(stream_length(*head), Some(sealed.len()));
        assert_eq!(open_stream(&keys(), *head, sealed).unwrap(), b"state");
    }

    #[test]
    fn compressed_texts_are_read_up_to_their_limit() {
        let mut plain = vec![COMPRESSED];
        let text = lzw::tests::compress(b"long text");
        let fields = [
            ("Algo", msgpack::Value::Number(0)),
            ("Buf", msgpack::Value::Bytes(&text)),
        ];
        msgpack::write(&mut plain, &fields);
        assert_eq!(unwrapped(plain.clone(), 100).unwrap(), b"long text");
        assert_eq!(unwrapped(plain, 4), None);
    }

    #[test]
    fn damaged_and_open_texts_are_refused() {
        assert_eq!(unwrapped(b"\x0c\0\0\0\0news".to_vec(), 100), None);
        assert_eq!(stream_length([6, 0, 0, 0, 9]), None);
        assert_eq!(stream_length([10, 0xff, 0, 0, 0]), None);
    }
}
