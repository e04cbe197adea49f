//! Percent-encodes `"`, `<` and `>` in an HTTP/1 request line. Servers accept them, but `http::Uri` cannot hold them.

#[derive(Debug, Default)]
pub(crate) struct RequestLine {
    is_unfinished: bool,
}

impl RequestLine {
    /// Takes bytes that begin within a request's head, and returns them if they change. Only their first line can, so a
    /// body never does.
    pub fn encode(&mut self, bytes: &[u8]) -> Option<Vec<u8>> {
        let method = bytes
            .iter()
            .take_while(|it| it.is_ascii_uppercase())
            .count();
        let is_start = method > 0 && bytes[method..].starts_with(b" /");
        if !is_start && !self.is_unfinished {
            return None;
        }
        let end = bytes.iter().position(|it| *it == b'\n');
        self.is_unfinished = end.is_none();
        let (line, rest) = bytes.split_at(end.unwrap_or(bytes.len()));
        let is_invalid = |byte: &u8| matches!(byte, b'"' | b'<' | b'>');
        if !line.iter().any(is_invalid) {
            return None;
        }
        let mut encoded = Vec::new();
        for byte in line {
            match is_invalid(byte) {
                true => encoded.extend(format!("%{byte:02X}").bytes()),
                false => encoded.push(*byte),
            }
        }
        encoded.extend_from_slice(rest);
        Some(encoded)
    }
}
