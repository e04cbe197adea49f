//! Proxy settings for connections to registries, by the rules of Go's programs.

mod direct;

use reqwest::{Proxy, Url};

use self::direct::DirectHosts;

/// The proxies from `HTTP_PROXY` and similar variables.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Proxies {
    /// For `http://` addresses; empty for none.
    pub http: String,
    /// For `https://` addresses; empty for none.
    pub https: String,
    /// Hosts, domains, addresses and subnets that are reached directly, separated by commas.
    pub none_for: String,
}

impl Proxies {
    /// What an HTTP client goes by.
    pub fn rule(&self) -> Result<Proxy, reqwest::Error> {
        for proxy in [&self.http, &self.https] {
            if !proxy.is_empty() {
                // An invalid address is reported before it is needed.
                Proxy::all(proxy)?;
            }
        }
        let direct = DirectHosts::parse(&self.none_for);
        let (http, https) = (self.http.clone(), self.https.clone());
        Ok(Proxy::custom(move |url: &Url| {
            let proxy = if url.scheme() == "https" {
                &https
            } else {
                &http
            };
            (!proxy.is_empty() && !direct.has(url)).then(|| proxy.clone())
        }))
    }
}
