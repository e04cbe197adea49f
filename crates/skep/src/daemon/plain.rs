//! Redirects plain HTTP requests on a TLS port to HTTPS. Browsers send them when `https://` is omitted.

use std::io;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// The longest head of a request that is read.
const MAX_HEAD_BYTES: usize = 8 << 10;

/// Whether the first byte begins a TLS handshake. It stays to be read.
pub async fn speaks_tls(io: &TcpStream) -> io::Result<bool> {
    const HANDSHAKE: u8 = 22;
    let mut first = [0];
    let read = io.peek(&mut first).await?;
    Ok(read == 0 || first[0] == HANDSHAKE)
}

/// Answers one request with the same address by HTTPS.
pub async fn lead_to_https(mut io: TcpStream) -> io::Result<()> {
    let mut head = Vec::new();
    while !head.windows(4).any(|end| end == b"\r\n\r\n") {
        if head.len() > MAX_HEAD_BYTES || io.read_buf(&mut head).await? == 0 {
            return Ok(());
        }
    }
    io.write_all(answer(&head).as_bytes()).await?;
    io.shutdown().await
}

fn answer(head: &[u8]) -> String {
    let head = String::from_utf8_lossy(head);
    let mut lines = head.lines();
    let path = lines.next().and_then(|line| line.split(' ').nth(1));
    let path = path.filter(|path| path.starts_with('/')).unwrap_or("/");
    let mut fields = lines.filter_map(|line| line.split_once(':'));
    let host = fields.find(|(name, _)| name.eq_ignore_ascii_case("host"));
    let (status, location) = match host {
        Some((_, host)) => (
            "308 Permanent Redirect",
            format!("Location: https://{}{path}\r\n", host.trim()),
        ),
        None => ("400 Bad Request", String::new()),
    };
    format!("HTTP/1.1 {status}\r\n{location}Content-Length: 0\r\nConnection: close\r\n\r\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_address_is_named_with_https() {
        let answer = answer(b"GET /x?a=b HTTP/1.1\r\nhost: m1:8443\r\n\r\n");
        assert!(
            answer.contains("\r\nLocation: https://m1:8443/x?a=b\r\n"),
            "{answer}"
        );
        assert!(super::answer(b"GET / HTTP/1.0\r\n\r\n").starts_with("HTTP/1.1 400"));
    }
}
