//! The errors of configuring and calling a DNS provider.

/// The message is complete, and contains no credential.
#[derive(Debug, thiserror::Error)]
pub enum DnsError {
    #[error(
        "unknown DNS provider {0:?}: use cloudflare, desec, digitalocean, hetzner, rfc2136 or route53"
    )]
    UnknownProvider(String),
    #[error("invalid credentials for {provider}: {reason}")]
    Credentials { provider: String, reason: String },
    #[error("{provider} failed to set the record {name}.: {reason}")]
    Change {
        provider: String,
        name: String,
        reason: String,
    },
}
