//! Validates domains and ports in labels, and chooses each domain's certificate issuer.

use crate::Authority;

/// Suffixes for which no public CA issues certificates (RFC 2606, 6761, 6762, 8375, and ICANN's `.internal`).
const PRIVATE: [&str; 10] = [
    "localhost",
    "local",
    "internal",
    "test",
    "example",
    "invalid",
    "lan",
    "home",
    "home.arpa",
    "intranet",
];

/// Private domains get a self-signed certificate, since no public CA issues one.
pub(crate) fn issuer(name: &str) -> Authority {
    let is_private = |ending: &str| {
        let before = name.strip_suffix(ending);
        before.is_some_and(|before| before.is_empty() || before.ends_with('.'))
    };
    let is_address = name.parse::<std::net::IpAddr>().is_ok();
    if is_address || !name.contains('.') || PRIVATE.iter().any(|ending| is_private(ending)) {
        return Authority::SelfSigned;
    }
    Authority::Usual
}

pub(crate) fn read_port(text: &str) -> Result<u16, String> {
    let port = text.parse().ok().filter(|port| *port != 0);
    port.ok_or_else(|| format!("invalid port {text:?}"))
}

pub(crate) fn check_domain(name: &str) -> Result<(), String> {
    let plain = name.strip_prefix("*.").unwrap_or(name);
    let is_label = |label: &str| {
        let fits = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
        !label.is_empty() && label.len() <= 63 && label.bytes().all(fits)
    };
    if plain.len() > 253 || !plain.split('.').all(is_label) {
        return Err(format!("invalid domain {name:?}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn private_domains_get_a_self_signed_certificate() {
        for (name, from) in [
            ("shop.example.com", Authority::Usual),
            ("shop.localhost", Authority::SelfSigned),
            ("shop", Authority::SelfSigned),
            ("nas.home.arpa", Authority::SelfSigned),
            ("mylocal.org", Authority::Usual),
            ("192.0.2.1", Authority::SelfSigned),
        ] {
            assert_eq!(issuer(name), from, "{name}");
        }
    }
}
