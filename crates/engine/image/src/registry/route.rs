//! Orders the addresses of a repository: mirrors before the registry itself, https before http where
//! http is allowed.

use std::collections::VecDeque;
use std::sync::Arc;

use skep_objects::reference::{DEFAULT_DOMAIN, Reference};

use super::credentials::RegistryAuth;
use super::insecure::is_insecure;
use super::session::{Access, Session};
use super::{HUB, RegistryConfig};
use crate::ImageError;

/// One address of a registry, and how it may be spoken to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RegistryAddress {
    /// Scheme, host and, of some mirrors, a path; without a slash at its end.
    pub url: String,
    /// Whether this is a mirror of another registry.
    pub is_mirror: bool,
    /// Whether any certificate is accepted.
    pub unchecked: bool,
}

impl RegistryAddress {
    /// `host[:port]`.
    pub fn host(&self) -> &str {
        let rest = self.url.split_once("://").map_or("", |(_, rest)| rest);
        rest.split('/').next().unwrap_or(rest)
    }

    pub fn is_plain(&self) -> bool {
        self.url.starts_with("http://")
    }
}

/// The places of a registry itself, best first.
pub(super) async fn addresses_of_registry(
    domain: &str,
    config: &RegistryConfig,
) -> Vec<RegistryAddress> {
    match domain {
        DEFAULT_DOMAIN | "index.docker.io" => addresses_at(HUB, false),
        host => addresses_at(host, is_insecure(host, &config.insecure).await),
    }
}

/// The ways to reach a host, best first.
pub(super) fn addresses_at(host: &str, unchecked: bool) -> Vec<RegistryAddress> {
    let address = |scheme: &str| RegistryAddress {
        url: format!("{scheme}://{host}"),
        is_mirror: false,
        unchecked,
    };
    match unchecked {
        true => vec![address("https"), address("http")],
        false => vec![address("https")],
    }
}

async fn mirrors_of(domain: &str, config: &RegistryConfig) -> Vec<RegistryAddress> {
    let mut addresses = Vec::new();
    for mirror in config.mirrors_of(domain) {
        let url = match mirror.contains("://") {
            true => mirror.clone(),
            false => format!("https://{mirror}"),
        };
        let mut address = RegistryAddress {
            url: url.trim_end_matches('/').to_owned(),
            is_mirror: true,
            unchecked: false,
        };
        address.unchecked = is_insecure(address.host(), &config.insecure).await;
        addresses.push(address);
    }
    addresses
}

/// The remaining addresses for one operation on a repository.
pub(crate) struct RegistryRoute {
    addresses: VecDeque<RegistryAddress>,
    config: Arc<RegistryConfig>,
    reference: Reference,
    auth: RegistryAuth,
    access: Access,
    /// The most informative error so far.
    failure: Option<ImageError>,
}

impl RegistryRoute {
    /// Every place that has the repository.
    pub async fn to_pull(
        config: Arc<RegistryConfig>,
        reference: &Reference,
        auth: &RegistryAuth,
    ) -> Self {
        let mut addresses = mirrors_of(reference.domain(), &config).await;
        addresses.extend(addresses_of_registry(reference.domain(), &config).await);
        Self::new(addresses, config, reference, auth, "pull")
    }

    /// The registry itself: mirrors take nothing.
    pub async fn to_push(
        config: Arc<RegistryConfig>,
        reference: &Reference,
        auth: &RegistryAuth,
    ) -> Self {
        let addresses = addresses_of_registry(reference.domain(), &config).await;
        Self::new(addresses, config, reference, auth, "pull,push")
    }

    fn new(
        addresses: Vec<RegistryAddress>,
        config: Arc<RegistryConfig>,
        reference: &Reference,
        auth: &RegistryAuth,
        actions: &'static str,
    ) -> Self {
        Self {
            addresses: addresses.into(),
            config,
            reference: reference.clone(),
            auth: auth.clone(),
            access: Access {
                class: "repository",
                actions,
            },
            failure: None,
        }
    }

    /// The same for a plugin: token servers distinguish its repository from an image repository.
    pub fn of_plugin(mut self) -> Self {
        self.access.class = "repository(plugin)";
        self
    }

    /// The next place that answers; at the end, why there is none.
    pub async fn next(&mut self) -> Result<Session, ImageError> {
        while let Some(address) = self.addresses.pop_front() {
            let (reference, auth) = (&self.reference, &self.auth);
            match Session::open(address, &self.config, reference, auth, self.access).await {
                Ok(session) => {
                    // A host that answers over TLS is not tried over plain HTTP.
                    let host = session.address().host();
                    self.addresses
                        .retain(|next| next.host() != host || !next.is_plain());
                    return Ok(session);
                }
                Err(error) => self.note(error),
            }
        }
        Err(self.failure.take().unwrap_or_else(|| {
            ImageError::Unreachable(format!(
                "no endpoints found for {}",
                self.reference.familiar()
            ))
        }))
    }

    /// Continues with the next address, unless the error is this host's own.
    pub fn leave(&mut self, error: ImageError) -> Result<(), ImageError> {
        if matches!(error, ImageError::File(_) | ImageError::Interrupted) {
            return Err(error);
        }
        if !self.addresses.is_empty() {
            let image = self.reference.familiar();
            tracing::info!(image, %error, "trying the next registry");
        }
        self.note(error);
        Ok(())
    }

    /// Keeps the error to report: the last one, but a registry's answer rather than a missing one.
    fn note(&mut self, error: ImageError) {
        let said_nothing = self.failure.as_ref().is_none_or(ImageError::is_unreachable);
        if said_nothing || !error.is_unreachable() {
            self.failure = Some(error);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn check(config: &RegistryConfig, domain: &str, expect: &[&str]) {
        let mut addresses = mirrors_of(domain, config).await;
        addresses.extend(addresses_of_registry(domain, config).await);
        let urls: Vec<&str> = addresses
            .iter()
            .map(|address| address.url.as_str())
            .collect();
        assert_eq!(urls, expect, "{domain}");
    }

    #[tokio::test]
    async fn mirrors_come_first_and_http_last() {
        let mirrors = ["https://192.0.2.1/hub/", "http://127.0.0.1:5000"];
        let other = [("192.0.2.7:5000".to_owned(), vec!["192.0.2.8".to_owned()])];
        let config = RegistryConfig {
            mirrors: mirrors.map(str::to_owned).into(),
            other_mirrors: other.into(),
            insecure: vec!["192.0.2.7:5000".to_owned()],
            ..RegistryConfig::default()
        };
        check(
            &config,
            "docker.io",
            &[
                "https://192.0.2.1/hub",
                "http://127.0.0.1:5000",
                "https://registry-1.docker.io",
            ],
        )
        .await;
        check(
            &config,
            "192.0.2.7:5000",
            &[
                "https://192.0.2.8",
                "https://192.0.2.7:5000",
                "http://192.0.2.7:5000",
            ],
        )
        .await;
        check(&config, "192.0.2.9", &["https://192.0.2.9"]).await;
    }
}
