//! Where and how this node's own registry is served.

use std::net::SocketAddr;
use std::path::PathBuf;

use super::ConfigError;
use super::value::{number, wrong};
use crate::settings::flags::FlagValues;

/// On how many nodes an image is kept that was pushed, if nothing is said.
const DEFAULT_COPIES: usize = 2;

/// The registry of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnRegistryConfig {
    pub address: SocketAddr,
    /// Certificate and key; this node's own without them.
    pub certificate: Option<(PathBuf, PathBuf)>,
    /// Whether it is served without TLS: on loopback, or because the address begins with `http://`.
    pub is_plain: bool,
    /// On how many nodes an image is kept that was pushed here, this one included.
    pub copies: usize,
}

pub(super) fn own_registry(given: &FlagValues) -> Result<Option<OwnRegistryConfig>, ConfigError> {
    const OTHERS: [&str; 3] = ["registry-cert", "registry-copies", "registry-key"];
    let Some(text) = given.value("registry").filter(|text| !text.is_empty()) else {
        return match OTHERS.iter().find(|flag| given.value(flag).is_some()) {
            Some(flag) => Err(wrong(flag, "it requires --registry")),
            None => Ok(None),
        };
    };
    let plain = text.strip_prefix("http://");
    let address = plain.or(text.strip_prefix("https://")).unwrap_or(&text);
    let full = match address.starts_with(':') {
        true => format!("0.0.0.0{address}"),
        false => address.to_owned(),
    };
    let address: SocketAddr = full.parse().map_err(|_| {
        let reason = format!("{text}: want an address and a port, such as 192.0.2.1:5000");
        wrong("registry", reason)
    })?;
    let path = |flag: &str| given.value(flag).map(PathBuf::from);
    let certificate = match (path("registry-cert"), path("registry-key")) {
        (Some(_), Some(_)) if plain.is_some() => {
            return Err(wrong(
                "registry-cert",
                "an http:// address does not use TLS",
            ));
        }
        (Some(cert), Some(key)) => Some((cert, key)),
        (None, None) => None,
        (Some(_), None) => return Err(wrong("registry-cert", "it needs --registry-key")),
        (None, Some(_)) => return Err(wrong("registry-key", "it needs --registry-cert")),
    };
    let copies = number(given, "registry-copies")?.unwrap_or(DEFAULT_COPIES);
    if copies == 0 {
        return Err(wrong(
            "registry-copies",
            "must be at least 1, since this node stores a replica",
        ));
    }
    Ok(Some(OwnRegistryConfig {
        address,
        is_plain: certificate.is_none() && (plain.is_some() || address.ip().is_loopback()),
        certificate,
        copies,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<Option<OwnRegistryConfig>, String> {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let flags = FlagValues::parse(&words).expect("good flags");
        own_registry(&flags).map_err(|error| error.to_string())
    }

    #[test]
    fn it_has_tls_unless_it_is_on_loopback_or_told_otherwise() {
        assert_eq!(read(""), Ok(None));
        for (line, address, is_plain) in [
            ("--registry :5000", "0.0.0.0:5000", false),
            ("--registry 127.0.0.1:5000", "127.0.0.1:5000", true),
            ("--registry http://192.0.2.1:5000", "192.0.2.1:5000", true),
            ("--registry https://192.0.2.1:5000", "192.0.2.1:5000", false),
            (
                "--registry [::1]:5000 --registry-cert c --registry-key k",
                "[::1]:5000",
                false,
            ),
        ] {
            let config = read(line).unwrap().unwrap();
            let expect = (address.parse().unwrap(), is_plain, 2);
            assert_eq!(
                (config.address, config.is_plain, config.copies),
                expect,
                "{line}"
            );
        }
        for (line, reason) in [
            ("--registry 5000", "want an address and a port"),
            ("--registry-copies 3", "requires --registry"),
            ("--registry :1 --registry-copies 0", "must be at least 1"),
            ("--registry :1 --registry-cert c", "needs --registry-key"),
            (
                "--registry http://192.0.2.1:1 --registry-cert c --registry-key k",
                "does not use TLS",
            ),
        ] {
            let refusal = read(line).unwrap_err();
            assert!(refusal.contains(reason), "{line}: {refusal}");
        }
    }
}
