//! Where and how the dashboard is served.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use skep_objects::labels::routes::ascii_domain;

use super::ConfigError;
use super::value::wrong;
use crate::settings::flags::FlagValues;

/// The dashboard of a manager.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DashboardConfig {
    pub address: SocketAddr,
    /// The domain at which this node's reverse proxy serves it too.
    pub domain: Option<String>,
    /// Certificate and key; this node's own without them.
    pub certificate: Option<(PathBuf, PathBuf)>,
    /// Trusted proxies, besides those on this machine, whose forwarded client addresses are accepted.
    pub proxies: Vec<IpAddr>,
    /// Where users log in by single sign-on.
    pub provider: Option<ProviderConfig>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProviderConfig {
    pub issuer: String,
    /// What the dashboard is called there.
    pub client: String,
    /// The file with its secret there, where it has one.
    pub secret: Option<PathBuf>,
}

pub(super) fn dashboard(given: &FlagValues) -> Result<Option<DashboardConfig>, ConfigError> {
    const OTHERS: [&str; 7] = [
        "dashboard-cert",
        "dashboard-domain",
        "dashboard-key",
        "dashboard-oidc-client",
        "dashboard-oidc-issuer",
        "dashboard-oidc-secret",
        "dashboard-proxy",
    ];
    let Some(address) = given.value("dashboard").filter(|text| !text.is_empty()) else {
        return match OTHERS.iter().find(|flag| given.value(flag).is_some()) {
            Some(flag) => Err(wrong(flag, "it requires --dashboard")),
            None => Ok(None),
        };
    };
    let full = match address.starts_with(':') {
        true => format!("0.0.0.0{address}"),
        false => address.clone(),
    };
    let address = full.parse().map_err(|_| {
        let reason = format!("{address}: want an address and a port, such as 192.0.2.1:8443");
        wrong("dashboard", reason)
    })?;
    let domain = given.value("dashboard-domain").filter(|it| !it.is_empty());
    let domain = domain.as_deref().map(ascii_domain).transpose();
    let domain = domain.map_err(|reason| wrong("dashboard-domain", reason))?;
    let proxies = given.list("dashboard-proxy");
    let proxies = proxies.iter().map(|text| {
        let reason = format!("{text}: want the address of a proxy, such as 192.0.2.1");
        text.parse().map_err(|_| wrong("dashboard-proxy", reason))
    });
    let proxies = proxies.collect::<Result<Vec<IpAddr>, _>>()?;
    let path = |flag: &str| given.value(flag).map(PathBuf::from);
    let certificate = match (path("dashboard-cert"), path("dashboard-key")) {
        (Some(cert), Some(key)) => Some((cert, key)),
        (None, None) => None,
        (Some(_), None) => return Err(wrong("dashboard-cert", "it needs --dashboard-key")),
        (None, Some(_)) => return Err(wrong("dashboard-key", "it needs --dashboard-cert")),
    };
    let secret = path("dashboard-oidc-secret");
    let provider = match (
        given.value("dashboard-oidc-issuer"),
        given.value("dashboard-oidc-client"),
    ) {
        (Some(issuer), Some(client)) => Some(ProviderConfig {
            issuer,
            client,
            secret,
        }),
        (None, None) if secret.is_none() => None,
        (None, _) => {
            let reason = "the issuer URL is missing: --dashboard-oidc-issuer";
            return Err(wrong("dashboard-oidc-client", reason));
        }
        (Some(_), None) => {
            let reason = "the client ID is missing: --dashboard-oidc-client";
            return Err(wrong("dashboard-oidc-issuer", reason));
        }
    };
    Ok(Some(DashboardConfig {
        address,
        domain,
        certificate,
        proxies,
        provider,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<Option<DashboardConfig>, String> {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let flags = FlagValues::parse(&words).expect("good flags");
        dashboard(&flags).map_err(|error| error.to_string())
    }

    #[test]
    fn what_belongs_together_is_given_together() {
        assert_eq!(read(""), Ok(None));
        let config = read("--dashboard :8443").unwrap().unwrap();
        assert_eq!(config.address, "0.0.0.0:8443".parse().unwrap());
        let line = "--dashboard [::1]:1 --dashboard-cert c --dashboard-key k \
                    --dashboard-oidc-issuer https://i --dashboard-oidc-client skep";
        let config = read(line).unwrap().unwrap();
        assert_eq!(config.certificate, Some(("c".into(), "k".into())));
        assert_eq!(config.provider.unwrap().secret, None);
        for (line, reason) in [
            ("--dashboard 8443", "want an address and a port"),
            ("--dashboard-domain a.test", "requires --dashboard"),
            ("--dashboard :1 --dashboard-domain a/b", "invalid domain"),
            ("--dashboard-cert c", "requires --dashboard"),
            ("--dashboard-proxy 192.0.2.1", "requires --dashboard"),
            ("--dashboard :1 --dashboard-proxy x", "want the address"),
            ("--dashboard :1 --dashboard-cert c", "needs --dashboard-key"),
            (
                "--dashboard :1 --dashboard-oidc-issuer i",
                "client ID is missing",
            ),
            (
                "--dashboard :1 --dashboard-oidc-secret s",
                "issuer URL is missing",
            ),
        ] {
            let refusal = read(line).unwrap_err();
            assert!(refusal.contains(reason), "{line}: {refusal}");
        }
    }
}
