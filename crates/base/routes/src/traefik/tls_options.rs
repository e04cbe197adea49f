//! Parses the TLS options of a dynamic file.

use skep_middleware::table::TlsPolicy;

use super::tree::Keys;
use super::{boolean, list};

const VERSIONS: [&str; 4] = [
    "VersionTLS10",
    "VersionTLS11",
    "VersionTLS12",
    "VersionTLS13",
];
const CIPHERS: [&str; 3] = ["AES_128_GCM", "AES_256_GCM", "CHACHA20_POLY1305"];
/// IANA's names, and Go's.
const GROUPS: [[&str; 2]; 3] = [
    ["X25519", "x25519"],
    ["secp256r1", "CurveP256"],
    ["secp384r1", "CurveP384"],
];

/// The error is a key that is not supported, or that allows no handshake that the proxy knows.
pub(super) fn read(keys: &Keys) -> Result<TlsPolicy, String> {
    let mut policy = TlsPolicy::default();
    for (key, value) in keys.iter().filter(|(_, value)| !value.is_empty()) {
        if apply(&mut policy, key, value).is_none() || policy.refuses_tls12 && policy.refuses_tls13
        {
            return Err(key.clone());
        }
    }
    Ok(policy)
}

fn apply(policy: &mut TlsPolicy, key: &str, value: &str) -> Option<()> {
    let (items, minor) = (list(value), VERSIONS.iter().position(|it| *it == value));
    match key {
        // Traefik ignores a version that it does not know.
        "minversion" => policy.refuses_tls12 |= minor == Some(3),
        "maxversion" => {
            policy.refuses_tls12 |= minor.is_some_and(|it| it < 2);
            policy.refuses_tls13 = minor.is_some_and(|it| it < 3);
        }
        "ciphersuites" => {
            let is_listed = |cipher: &&str| {
                items
                    .iter()
                    .any(|it| it.contains(&format!("_WITH_{cipher}")))
            };
            policy.ciphers = CIPHERS
                .into_iter()
                .filter(is_listed)
                .map(str::to_owned)
                .collect();
            policy.refuses_tls12 |= policy.ciphers.is_empty();
        }
        "curvepreferences" => {
            let listed = GROUPS
                .iter()
                .filter(|names| items.iter().any(|it| names.contains(&it.as_str())));
            policy.groups = listed.map(|it| it[0].to_owned()).collect();
            policy.groups.first()?;
        }
        "alpnprotocols" => policy.refuses_http2 = !items.iter().any(|it| it == "h2"),
        "snistrict" => policy.needs_sni = boolean(value)?,
        "clientauth.clientauthtype" if value == "NoClientCert" => {}
        "disablesessiontickets" | "preferserverciphersuites" => {}
        _ => return None,
    }
    Some(())
}
