//! Decodes text files: byte order marks, UTF-16, Latin-1.

/// The text of a file. Invalid UTF-8 is decoded as Latin-1, in which every byte is a character.
#[must_use]
pub fn decode(bytes: &[u8]) -> String {
    let wide = |rest: &[u8], letter: fn([u8; 2]) -> u16| {
        let units = rest.as_chunks().0.iter().copied().map(letter);
        let letters = char::decode_utf16(units);
        letters
            .map(|letter| letter.unwrap_or(char::REPLACEMENT_CHARACTER))
            .collect()
    };
    match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => decode(rest),
        [0xff, 0xfe, rest @ ..] => wide(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => wide(rest, u16::from_be_bytes),
        _ => match std::str::from_utf8(bytes) {
            Ok(text) => text.to_owned(),
            Err(_) => bytes.iter().copied().map(char::from).collect(),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_usual_encoding_reads_the_same() {
        let text = "LABEL a=é";
        let little: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
        assert_eq!(decode(text.as_bytes()), text);
        assert_eq!(decode(&[b"\xef\xbb\xbf", text.as_bytes()].concat()), text);
        assert_eq!(decode(&[&b"\xff\xfe"[..], &little].concat()), text);
        assert_eq!(decode(&[&b"\xfe\xff"[..], &big].concat()), text);
        assert_eq!(decode(b"LABEL a=\xe9"), text);
    }
}
