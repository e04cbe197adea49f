//! Tracks the challenge records of one order, from setting them to removing them.

use std::time::Duration;

use crate::change::{Action, Change};
use crate::error::DnsError;
use crate::lookup::Resolver;
use crate::provider::Provider;

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Records that were set, and have to be removed with [`Records::clear`].
#[derive(Debug)]
pub struct Records {
    provider: Provider,
    set: Vec<(String, String)>,
}

impl Records {
    pub fn new(provider: Provider) -> Self {
        Self {
            provider,
            set: Vec::new(),
        }
    }

    /// Adds a TXT value at `_acme-challenge.{domain}`, and waits until the zone's servers have it. After a deadline,
    /// checking is left to the CA.
    pub async fn set(&mut self, domain: &str, value: &str) -> Result<(), DnsError> {
        let provider = &self.provider;
        let resolver = match &provider.resolver {
            Some(resolver) => resolver.clone(),
            None => Resolver::load_system().await,
        };
        let domain = domain.trim_start_matches("*.").trim_end_matches('.');
        let mut name = format!("_acme-challenge.{}", domain.to_ascii_lowercase());
        if provider.follows_cnames {
            let target = resolver.follow_cnames(&name).await;
            name = target.map_err(|reason| provider.error(&name, reason))?;
        }
        // A call that fails or is cancelled may still have set the record.
        self.set.push((name.clone(), value.to_owned()));
        let change = Change {
            action: Action::Add,
            name: &name,
            value,
        };
        provider.apply(change).await?;
        tokio::time::sleep(provider.propagation_delay).await;
        let propagated = async {
            // A hook may have followed a CNAME itself.
            let target = resolver.follow_cnames(&name).await;
            let target = target.as_ref().unwrap_or(&name);
            while !(resolver.has_propagated(target, value).await
                || *target != name && resolver.has_propagated(&name, value).await)
            {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        let waited = tokio::time::timeout(provider.propagation_timeout, propagated).await;
        if waited.is_err() {
            tracing::info!(names = %name, "a DNS-01 challenge record is not visible from this node yet");
        }
        Ok(())
    }

    /// Removes all records. A leftover record is harmless, and is logged.
    pub async fn clear(self) {
        for (name, value) in &self.set {
            let change = Change {
                action: Action::Remove,
                name,
                value,
            };
            if let Err(error) = self.provider.apply(change).await {
                tracing::warn!(names = %name, %error, "removing a DNS-01 challenge record failed");
            }
        }
    }
}
