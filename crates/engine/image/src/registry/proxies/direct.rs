//! `NO_PROXY`: which hosts are reached without a proxy.

use std::net::IpAddr;

use reqwest::Url;

/// The entries of the list.
#[derive(Debug, PartialEq, Eq)]
enum Entry {
    /// `*`
    Everything,
    /// `10.0.0.0/8`
    Subnet(IpAddr, u8),
    /// `10.0.0.1`, `[::1]:5000`
    Address(IpAddr, Option<u16>),
    /// `example.org` is the host and what is below it; `.example.org` and `*.example.org` are what is
    /// below it.
    Domain {
        name: String,
        is_host: bool,
        port: Option<u16>,
    },
}

/// Hosts that are reached directly: this one always.
#[derive(Debug)]
pub(super) struct DirectHosts(Vec<Entry>);

impl DirectHosts {
    /// Reads a list; what is no host is passed over.
    pub(super) fn parse(list: &str) -> Self {
        Self(list.split(',').filter_map(entry).collect())
    }

    /// Whether an address is on one of them.
    pub(super) fn has(&self, url: &Url) -> bool {
        let host = url.host_str().unwrap_or_default();
        let port = url.port_or_known_default();
        let is_port = |wanted: &Option<u16>| wanted.is_none() || *wanted == port;
        if let Some(ip) = address(host) {
            return ip.is_loopback()
                || self.0.iter().any(|entry| match entry {
                    Entry::Everything => true,
                    Entry::Subnet(net, length) => is_within(ip, *net, *length),
                    Entry::Address(known, port) => *known == ip && is_port(port),
                    Entry::Domain { .. } => false,
                });
        }
        host == "localhost"
            || self.0.iter().any(|entry| match entry {
                Entry::Everything => true,
                Entry::Subnet(..) | Entry::Address(..) => false,
                Entry::Domain {
                    name,
                    is_host,
                    port,
                } => {
                    let is_below = |rest: &str| rest.ends_with('.') || rest.is_empty() && *is_host;
                    host.strip_suffix(name.as_str()).is_some_and(is_below) && is_port(port)
                }
            })
    }
}

fn entry(text: &str) -> Option<Entry> {
    let text = text.trim();
    if text == "*" {
        return Some(Entry::Everything);
    }
    if let Some((net, length)) = text.split_once('/') {
        return Some(Entry::Subnet(net.parse().ok()?, length.parse().ok()?));
    }
    if let Some(ip) = address(text) {
        return Some(Entry::Address(ip, None));
    }
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) => (host, Some(port.parse().ok()?)),
        None => (text, None),
    };
    if let Some(ip) = address(host) {
        return Some(Entry::Address(ip, port));
    }
    let below = host.strip_prefix("*.").or_else(|| host.strip_prefix('.'));
    let name = below.unwrap_or(host);
    // As an address has it: in small letters, and other alphabets in ASCII.
    let url = Url::parse(&format!("http://{name}/")).ok()?;
    Some(Entry::Domain {
        name: url.host_str()?.to_owned(),
        is_host: below.is_none(),
        port,
    })
}

fn address(host: &str) -> Option<IpAddr> {
    let inner = host
        .strip_prefix('[')
        .and_then(|host| host.strip_suffix(']'));
    inner.unwrap_or(host).parse().ok()
}

fn is_within(ip: IpAddr, net: IpAddr, length: u8) -> bool {
    let (ip, net, bits) = match (ip, net) {
        (IpAddr::V4(ip), IpAddr::V4(net)) => (ip.to_bits().into(), net.to_bits().into(), 32),
        (IpAddr::V6(ip), IpAddr::V6(net)) => (ip.to_bits(), net.to_bits(), 128),
        _ => return false,
    };
    let differing: u128 = ip ^ net;
    length <= bits && differing.checked_shr(u32::from(bits - length)).unwrap_or(0) == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(list: &str, direct: &[&str], proxied: &[&str]) {
        let hosts = DirectHosts::parse(list);
        for (addresses, expected) in [(direct, true), (proxied, false)] {
            for address in addresses {
                let url = Url::parse(&format!("https://{address}/v2/")).unwrap();
                assert_eq!(hosts.has(&url), expected, "{address} with {list:?}");
            }
        }
    }

    #[test]
    fn hosts_are_named_as_in_go() {
        check(
            "",
            &["localhost", "127.0.0.5", "[::1]:5000"],
            &["example.org", "10.0.0.1"],
        );
        check(
            "*.example.org",
            &["registry.example.org", "a.b.example.org:5000"],
            &["example.org", "badexample.org", "example.org.test"],
        );
        check(".example.org", &["registry.example.org"], &["example.org"]);
        check(
            " Example.ORG , other.test",
            &["example.org", "registry.example.org:5000", "other.test"],
            &["badexample.org"],
        );
        check(
            "registry:5000",
            &["registry:5000"],
            &["registry", "registry:5001"],
        );
        check("example.org:443", &["example.org"], &["example.org:5000"]);
        check("*.bücher.test", &["a.xn--bcher-kva.test"], &["a.test"]);
        check("x, *", &["example.org", "10.0.0.1"], &[]);
    }

    #[test]
    fn addresses_are_named_alone_with_a_port_or_by_their_subnet() {
        check("10.0.0.1", &["10.0.0.1", "10.0.0.1:5000"], &["10.0.0.2"]);
        check("10.0.0.1:5000", &["10.0.0.1:5000"], &["10.0.0.1"]);
        check("10.1.0.0/16", &["10.1.2.3:5000"], &["10.2.0.1", "x.test"]);
        check("0.0.0.0/0", &["10.1.2.3"], &["[2001:db8::1]"]);
        check(
            "fd00::/8,[2001:db8::1]:5000",
            &["[fd12::1]", "[2001:db8::1]:5000"],
            &["[2001:db8::1]"],
        );
        check(
            "10.0.0.0/99, :5000, , a b",
            &[],
            &["10.0.0.1", "x.test:5000"],
        );
    }
}
