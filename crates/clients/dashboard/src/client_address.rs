//! Determines the client address of a request, including through trusted proxies.

use std::net::IpAddr;

use http::HeaderMap;

/// Proxies whose `X-Forwarded-For` is accepted: loopback addresses and the configured ones.
#[derive(Debug, Clone, Default)]
pub struct TrustedProxies(Vec<IpAddr>);

impl TrustedProxies {
    pub fn new(others: Vec<IpAddr>) -> Self {
        Self(others.iter().map(IpAddr::to_canonical).collect())
    }

    fn has(&self, address: IpAddr) -> bool {
        address.is_loopback() || self.0.contains(&address)
    }

    /// The last address in `X-Forwarded-For` that a trusted proxy added. Earlier entries could be forged.
    pub(crate) fn client(&self, peer: IpAddr, headers: &HeaderMap) -> IpAddr {
        let lines = headers.get_all("x-forwarded-for").into_iter();
        let forwarded: Vec<&str> = lines
            .filter_map(|line| line.to_str().ok())
            .flat_map(|line| line.split(','))
            .collect();
        let mut client = peer.to_canonical();
        for address in forwarded.iter().rev() {
            if !self.has(client) {
                break;
            }
            let Some(address) = parsed(address.trim()) else {
                break;
            };
            client = address;
        }
        client
    }
}

/// An address with or without a port.
fn parsed(text: &str) -> Option<IpAddr> {
    let with_port = || Some(text.parse::<std::net::SocketAddr>().ok()?.ip());
    let bare = text.trim_start_matches('[').trim_end_matches(']');
    let address = bare.parse().ok().or_else(with_port)?;
    Some(address.to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(proxies: &TrustedProxies, peer: &str, forwarded: &[&str]) -> String {
        let mut headers = HeaderMap::new();
        for line in forwarded {
            headers.append("x-forwarded-for", line.parse().unwrap());
        }
        proxies.client(peer.parse().unwrap(), &headers).to_string()
    }

    #[test]
    fn forwarded_addresses_are_accepted_only_from_trusted_proxies() {
        let own = TrustedProxies::default();
        let cases: [(&str, &[&str], &str); 7] = [
            ("127.0.0.1", &["192.0.2.7"], "192.0.2.7"),
            ("127.0.0.1", &[], "127.0.0.1"),
            ("::ffff:127.0.0.1", &["[2001:db8::1]:443"], "2001:db8::1"),
            ("192.0.2.1", &["192.0.2.7"], "192.0.2.1"),
            ("127.0.0.1", &["1.2.3.4, 192.0.2.7:99"], "192.0.2.7"),
            ("127.0.0.1", &["1.2.3.4", "192.0.2.7"], "192.0.2.7"),
            ("127.0.0.1", &["nonsense"], "127.0.0.1"),
        ];
        for (peer, forwarded, expect) in cases {
            assert_eq!(
                client(&own, peer, forwarded),
                expect,
                "{peer} {forwarded:?}"
            );
        }
        let others = TrustedProxies::new(vec!["192.0.2.1".parse().unwrap()]);
        assert_eq!(
            client(&others, "127.0.0.1", &["1.2.3.4, 192.0.2.7, 192.0.2.1"]),
            "192.0.2.7"
        );
    }
}
