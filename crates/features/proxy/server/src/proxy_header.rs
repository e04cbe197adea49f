//! Parses the PROXY protocol header, versions 1 and 2, in which a load balancer passes on its client's address.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

const SIGNATURE: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";
/// The longest line of version 1.
const MAX_LINE: usize = 107;
/// Addresses and what else version 2 says; more is refused.
const MAX_BINARY: usize = 2_048;
/// `PP2_TYPE_SSL`, and `PP2_CLIENT_SSL` in the first byte of its value.
const TLS_FIELD: u8 = 0x20;
const TLS_FLAG: u8 = 1;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Client {
    pub address: SocketAddr,
    /// Whether it has connected to the load balancer with TLS. Only version 2 can say that.
    pub has_tls: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Header {
    /// More bytes are needed to tell.
    Partial,
    /// Its length, and the client unless the connection is the balancer's own.
    Whole(usize, Option<Client>),
    /// The bytes are of another protocol.
    Absent,
    Wrong,
}

pub(crate) fn read(bytes: &[u8]) -> Header {
    let begins = |with: &[u8]| {
        let length = bytes.len().min(with.len());
        bytes[..length] == with[..length]
    };
    if begins(SIGNATURE) {
        return binary(bytes).unwrap_or(Header::Partial);
    }
    if !begins(b"PROXY ") {
        return Header::Absent;
    }
    let Some(end) = bytes.iter().position(|byte| *byte == b'\n') else {
        return match bytes.len() < MAX_LINE {
            true => Header::Partial,
            false => Header::Wrong,
        };
    };
    match line(&bytes[..end]) {
        Some(client) if end < MAX_LINE => Header::Whole(end + 1, client),
        _ => Header::Wrong,
    }
}

fn line(line: &[u8]) -> Option<Option<Client>> {
    let line = std::str::from_utf8(line).ok()?.strip_suffix('\r')?;
    let mut words = line.split(' ').skip(1);
    match words.next()? {
        "UNKNOWN" => Some(None),
        "TCP4" | "TCP6" => {
            let address: IpAddr = words.next()?.parse().ok()?;
            let port = words.nth(1)?.parse().ok()?;
            Some(Some(Client {
                address: SocketAddr::new(address, port),
                has_tls: false,
            }))
        }
        _ => None,
    }
}

/// Reads version 2, unless more bytes are needed for it.
fn binary(bytes: &[u8]) -> Option<Header> {
    let [kind, family, high, low] = *bytes.get(12..16)?.first_chunk()?;
    let length = usize::from(u16::from_be_bytes([high, low]));
    if kind >> 4 != 2 || kind & 15 > 1 || length > MAX_BINARY {
        return Some(Header::Wrong);
    }
    let end = 16 + length;
    let addresses = bytes.get(16..end)?;
    let port = |at: usize| {
        let port = addresses.get(at..at + 2)?;
        Some(u16::from_be_bytes([port[0], port[1]]))
    };
    let client = match (kind & 15, family >> 4) {
        // The balancer's own health check.
        (0, _) | (1, 0 | 3) => return Some(Header::Whole(end, None)),
        (1, 1) => addresses
            .first_chunk::<4>()
            .zip(port(8))
            .map(|(ip, port)| SocketAddr::new(Ipv4Addr::from(*ip).into(), port)),
        (1, 2) => addresses
            .first_chunk::<16>()
            .zip(port(32))
            .map(|(ip, port)| SocketAddr::new(Ipv6Addr::from(*ip).into(), port)),
        _ => None,
    };
    Some(client.map_or(Header::Wrong, |address| {
        let fields = addresses.get(if address.is_ipv4() { 12 } else { 36 }..);
        let has_tls = fields.is_some_and(reports_tls);
        Header::Whole(end, Some(Client { address, has_tls }))
    }))
}

/// Searches the type-length-value fields that follow the addresses.
fn reports_tls(mut fields: &[u8]) -> bool {
    while let [kind, high, low, rest @ ..] = fields
        && let Some((value, rest)) = rest.split_at_checked(u16::from_be_bytes([*high, *low]).into())
    {
        if *kind == TLS_FIELD {
            return value.first().is_some_and(|flags| flags & TLS_FLAG != 0);
        }
        fields = rest;
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_versions_name_the_client() {
        let client = |text: &str| {
            Some(Client {
                address: text.parse().unwrap(),
                has_tls: false,
            })
        };
        let line = b"PROXY TCP4 192.0.2.7 192.0.2.1 4000 443\r\nGET /";
        assert_eq!(read(line), Header::Whole(41, client("192.0.2.7:4000")));
        assert_eq!(read(b"PROXY UNKNOWN\r\n"), Header::Whole(15, None));
        let mut binary = SIGNATURE.to_vec();
        binary.extend([
            0x21, 0x11, 0, 12, 192, 0, 2, 7, 192, 0, 2, 1, 15, 160, 1, 187,
        ]);
        assert_eq!(read(&binary), Header::Whole(28, client("192.0.2.7:4000")));
        for length in 0..binary.len() {
            assert_eq!(read(&binary[..length]), Header::Partial, "{length}");
        }
        binary[12] = 0x20;
        assert_eq!(read(&binary), Header::Whole(28, None));
    }

    #[test]
    fn anything_else_is_refused() {
        let long = [b"PROXY TCP4 ".as_slice(), &[b'1'; 120]].concat();
        let mut old = SIGNATURE.to_vec();
        old.extend([0x11, 0x11, 0, 0]);
        assert_eq!(read(b"PROPFIND / HTTP/1.1\r\n"), Header::Absent);
        for bytes in [
            b"PROXY TCP4 a b 1 2\r\n".as_slice(),
            b"PROXY TCP4 192.0.2.7\r\n",
            b"PROXY SCTP 192.0.2.7 192.0.2.1 1 2\r\n",
            &long,
            &old,
        ] {
            assert_eq!(read(bytes), Header::Wrong, "{}", bytes.escape_ascii());
        }
    }
}
