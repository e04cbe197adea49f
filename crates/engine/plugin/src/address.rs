//! Where a plugin listens, and how its server is trusted.

use std::path::PathBuf;
use std::sync::Arc;

use skep_client::TlsFiles;

/// A socket of this host, or a host's port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Address {
    Unix(PathBuf),
    Tcp {
        /// `host:port`.
        host: String,
        tls: Option<TlsSettings>,
    },
}

/// TLS as a plugin's `.json` file asks for it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TlsSettings {
    /// Whether the server's certificate is accepted without verification.
    pub is_unverified: bool,
    /// The CA that signed the server's certificate; without it, the system's CAs.
    pub ca: Option<PathBuf>,
    /// The daemon's own certificate, and its key.
    pub client: Option<(PathBuf, PathBuf)>,
}

impl Address {
    /// Reads `unix:///x.sock`, `tcp://host:port`, `http://host:port` or `https://host:port`. As with Docker, a path
    /// behind host and port is not used.
    pub fn parse(text: &str, tls: Option<TlsSettings>) -> Result<Self, String> {
        let Some((scheme, rest)) = text.trim().split_once("://") else {
            return Err(format!("{text:?} is not an address: it has no protocol"));
        };
        if scheme == "unix" {
            return match rest.starts_with('/') {
                true => Ok(Self::Unix(PathBuf::from(rest))),
                false => Err(format!("{text:?} has no absolute path")),
            };
        }
        let host = rest.split('/').next().unwrap_or_default();
        if host.is_empty() {
            return Err(format!("{text:?} has no host"));
        }
        let tls = match scheme {
            "tcp" | "http" => tls,
            "https" => Some(tls.unwrap_or_default()),
            _ => return Err(format!("protocol {scheme:?} is unknown")),
        };
        Ok(Self::Tcp {
            host: host.to_owned(),
            tls,
        })
    }

    /// `http://host:port/` or the like, which the names of methods are appended to.
    pub(crate) fn base(&self) -> String {
        match self {
            Self::Unix(_) => "http://plugin.moby.localhost/".to_owned(),
            Self::Tcp { host, tls: None } => format!("http://{host}/"),
            Self::Tcp { host, tls: Some(_) } => format!("https://{host}/"),
        }
    }

    /// The configuration of a client, which the client's library wants for plain connections too.
    pub(crate) fn tls(&self) -> Result<rustls::ClientConfig, String> {
        match self {
            Self::Tcp { tls: Some(tls), .. } => tls.config(),
            _ => by_authorities(rustls::RootCertStore::empty()),
        }
    }
}

impl TlsSettings {
    fn config(&self) -> Result<rustls::ClientConfig, String> {
        if self.ca.is_none() && !self.is_unverified && self.client.is_none() {
            let mut roots = rustls::RootCertStore::empty();
            let system = rustls_native_certs::load_native_certs().certs;
            let (_, _) = roots.add_parsable_certificates(system);
            return by_authorities(roots);
        }
        let (cert, key) = self.client.clone().unwrap_or_default();
        let ca = self.ca.clone().filter(|_| !self.is_unverified);
        let files = TlsFiles {
            ca,
            cert,
            key,
            swarm: None,
        };
        files.config().map_err(|error| error.message)
    }
}

fn by_authorities(roots: rustls::RootCertStore) -> Result<rustls::ClientConfig, String> {
    let crypto = Arc::new(skep_tls::provider());
    let config = rustls::ClientConfig::builder_with_provider(crypto)
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?;
    Ok(config.with_root_certificates(roots).with_no_client_auth())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_and_tell_what_is_wrong() {
        for (text, expected) in [
            (
                "unix:///run/x.sock\n",
                Ok("http://plugin.moby.localhost/".to_owned()),
            ),
            ("tcp://h:1", Ok("http://h:1/".to_owned())),
            ("https://h/docker/plugin", Ok("https://h/".to_owned())),
            ("ftp://h", Err("protocol \"ftp\" is unknown".to_owned())),
            ("tcp://", Err("\"tcp://\" has no host".to_owned())),
            (
                "unix://x",
                Err("\"unix://x\" has no absolute path".to_owned()),
            ),
        ] {
            assert_eq!(
                Address::parse(text, None).map(|it| it.base()),
                expected,
                "{text}"
            );
        }
    }
}
