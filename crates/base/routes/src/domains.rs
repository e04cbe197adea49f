//! Chooses each domain's certificate issuer.

pub(crate) use skep_objects::labels::routes::{ascii_domain, check_domain};

use crate::Issuer;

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

/// Private domains get a certificate from the swarm's CA, since no public CA issues one.
pub(crate) fn issuer(name: &str) -> Issuer {
    let is_private = |ending: &str| {
        let before = name.strip_suffix(ending);
        before.is_some_and(|before| before.is_empty() || before.ends_with('.'))
    };
    let is_address = name.parse::<std::net::IpAddr>().is_ok();
    if is_address || !name.contains('.') || PRIVATE.iter().any(|ending| is_private(ending)) {
        return Issuer::Private;
    }
    Issuer::Acme
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn private_domains_get_a_self_signed_certificate() {
        for (name, from) in [
            ("shop.example.com", Issuer::Acme),
            ("shop.localhost", Issuer::Private),
            ("shop", Issuer::Private),
            ("nas.home.arpa", Issuer::Private),
            ("mylocal.org", Issuer::Acme),
            ("192.0.2.1", Issuer::Private),
        ] {
            assert_eq!(issuer(name), from, "{name}");
        }
    }
}
