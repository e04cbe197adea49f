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
    /// Those that the provider has accepted, until they have propagated.
    unseen: Vec<(String, String)>,
}

impl Records {
    pub fn new(provider: Provider) -> Self {
        Self {
            provider,
            set: Vec::new(),
            unseen: Vec::new(),
        }
    }

    /// Adds a TXT value at `_acme-challenge.{domain}`.
    pub async fn set(&mut self, domain: &str, value: &str) -> Result<(), DnsError> {
        let provider = &self.provider;
        let resolver = self.resolver().await;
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
        self.unseen.push((name, value.to_owned()));
        Ok(())
    }

    /// Waits until the zones' servers have all values. After a deadline, checking is left to the CA.
    pub async fn await_propagation(&mut self) {
        if self.unseen.is_empty() {
            return;
        }
        let resolver = self.resolver().await;
        tokio::time::sleep(self.provider.propagation_delay).await;
        let deadline = tokio::time::Instant::now() + self.provider.propagation_timeout;
        for (name, value) in std::mem::take(&mut self.unseen) {
            let propagated = async {
                // A hook may have followed a CNAME itself.
                let target = resolver.follow_cnames(&name).await;
                let target = target.as_ref().unwrap_or(&name);
                while !(resolver.has_propagated(target, &value).await
                    || *target != name && resolver.has_propagated(&name, &value).await)
                {
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
            };
            if tokio::time::timeout_at(deadline, propagated).await.is_err() {
                tracing::info!(names = %name, "a DNS-01 challenge record is not visible from this node yet");
            }
        }
    }

    async fn resolver(&self) -> Resolver {
        match &self.provider.resolver {
            Some(resolver) => resolver.clone(),
            None => Resolver::load_system().await,
        }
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
