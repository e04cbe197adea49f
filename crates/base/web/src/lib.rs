//! HTTP clients, and the rule by which they follow redirects: credentials go only to their origin.
//!
//! Every reqwest client begins with [`builder`] and follows no redirect by itself. A caller that needs redirects uses [`send`].

mod redirect;

use std::sync::Arc;
use std::time::Duration;

pub use redirect::{RequestError, send};

/// Begins a client that follows no redirect. reqwest's own policy would send credentials to other servers.
pub fn builder() -> reqwest::ClientBuilder {
    reqwest::Client::builder().redirect(reqwest::redirect::Policy::none())
}

/// A client for servers outside the swarm, such as OpenID providers and webhooks. Uses `proxy` if there is one, and verifies
/// certificates against the system's CAs.
pub fn client(proxy: Option<reqwest::Proxy>, timeout: Duration) -> Result<reqwest::Client, String> {
    let mut roots = rustls::RootCertStore::empty();
    let (_, _) = roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    let crypto = Arc::new(skep_tls::provider());
    let tls = rustls::ClientConfig::builder_with_provider(crypto)
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_root_certificates(roots)
        .with_no_client_auth();
    let mut web = builder()
        .tls_backend_preconfigured(tls)
        .timeout(timeout)
        .no_proxy();
    if let Some(proxy) = proxy {
        web = web.proxy(proxy);
    }
    web.build().map_err(|error| error.to_string())
}
