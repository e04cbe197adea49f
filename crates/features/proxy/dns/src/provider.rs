//! Selects a provider by its name, limits the time of its calls, and redacts its errors.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use reqwest::Client;

use crate::change::Change;
use crate::credentials::{Credentials, DISABLE_CNAME};
use crate::error::DnsError;
use crate::hook::Hook;
use crate::lookup::Resolver;
use crate::rest::{Cloudflare, Desec, DigitalOcean, Hetzner};
use crate::rfc2136::Rfc2136;
use crate::route53::Route53;

/// Programs wait for their provider, and some until all of its servers have the record.
const PROVIDER_TIMEOUT: Duration = Duration::from_secs(180);
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(120);
const HOOK_PROPAGATION_TIMEOUT: Duration = Duration::from_secs(30);
/// Its servers are anycast, so the CA may reach one that lags. deSEC's own Certbot plugin waits this long.
const DESEC_DELAY: Duration = Duration::from_secs(80);
/// A proxy in front of an API answers with a whole page.
const MAX_REASON_CHARS: usize = 500;

/// A DNS provider with its credentials, or a hook.
#[derive(Clone)]
pub struct Provider {
    name: String,
    backend: Arc<Backend>,
    credentials: Arc<Credentials>,
    /// `None` stands for the name servers of this host.
    pub(crate) resolver: Option<Resolver>,
    pub(crate) propagation_timeout: Duration,
    /// The least time from a change to its validation.
    pub(crate) propagation_delay: Duration,
    pub(crate) follows_cnames: bool,
}

enum Backend {
    Cloudflare(Cloudflare),
    Desec(Desec),
    DigitalOcean(DigitalOcean),
    Hetzner(Hetzner),
    Hook(Hook),
    Rfc2136(Box<Rfc2136>),
    Route53(Route53),
}

type Build = fn(&Credentials, Client) -> Result<Backend, String>;

impl Provider {
    /// `credentials` is a bare token, or `KEY=value` lines with lego's variable names. Nothing is sent yet.
    pub fn new(name: &str, credentials: &str, client: Client) -> Result<Self, DnsError> {
        let (keys, build): (_, Build) = match name {
            "cloudflare" => (Cloudflare::KEYS, |keys, client| {
                Cloudflare::new(keys, client).map(Backend::Cloudflare)
            }),
            "desec" => (Desec::KEYS, |keys, client| {
                Desec::new(keys, client).map(Backend::Desec)
            }),
            "digitalocean" => (DigitalOcean::KEYS, |keys, client| {
                DigitalOcean::new(keys, client).map(Backend::DigitalOcean)
            }),
            "hetzner" => (Hetzner::KEYS, |keys, client| {
                Hetzner::new(keys, client).map(Backend::Hetzner)
            }),
            "rfc2136" => (Rfc2136::KEYS, |keys, _| {
                Rfc2136::new(keys).map(Box::new).map(Backend::Rfc2136)
            }),
            "route53" => (Route53::KEYS, |keys, client| {
                Route53::new(keys, client).map(Backend::Route53)
            }),
            _ => return Err(DnsError::UnknownProvider(name.to_owned())),
        };
        let invalid = |reason| DnsError::Credentials {
            provider: name.to_owned(),
            reason,
        };
        let credentials = Credentials::parse(credentials, keys).map_err(invalid)?;
        let backend = build(&credentials, client).map_err(invalid)?;
        Ok(Self {
            name: name.to_owned(),
            resolver: match &backend {
                Backend::Rfc2136(it) => Some(Resolver::Primary(it.server.clone())),
                _ => None,
            },
            propagation_timeout: PROPAGATION_TIMEOUT,
            propagation_delay: if name == "desec" {
                DESEC_DELAY
            } else {
                Duration::ZERO
            },
            follows_cnames: match credentials.get(DISABLE_CNAME) {
                None | Some("false" | "0") => true,
                Some("true" | "1") => false,
                Some(_) => return Err(invalid(format!("{DISABLE_CNAME} is not true or false"))),
            },
            backend: Arc::new(backend),
            credentials: Arc::new(credentials),
        })
    }

    /// A URL for lego's `httpreq` interface, or the absolute path of a program for its `exec` interface.
    pub fn hook(url_or_absolute_program: &str, client: Client) -> Self {
        let target = url_or_absolute_program.to_owned();
        let (name, hook) = match target.starts_with('/') {
            true => (url_or_absolute_program, Hook::Program(target)),
            // A URL can contain a password or a token.
            false => ("the --acme-dns endpoint", Hook::Endpoint(target, client)),
        };
        Self {
            name: name.to_owned(),
            backend: Arc::new(Backend::Hook(hook)),
            credentials: Arc::default(),
            resolver: None,
            propagation_timeout: HOOK_PROPAGATION_TIMEOUT,
            propagation_delay: Duration::ZERO,
            // Existing hooks expect the name of the challenge.
            follows_cnames: false,
        }
    }

    pub(crate) async fn apply(&self, change: Change<'_>) -> Result<(), DnsError> {
        let applied = async {
            change.validate()?;
            match &*self.backend {
                Backend::Cloudflare(it) => it.apply(change).await,
                Backend::Desec(it) => it.apply(change).await,
                Backend::DigitalOcean(it) => it.apply(change).await,
                Backend::Hetzner(it) => it.apply(change).await,
                Backend::Hook(it) => it.apply(change).await,
                Backend::Rfc2136(it) => it.apply(change).await,
                Backend::Route53(it) => it.apply(change).await,
            }
        };
        let result = tokio::time::timeout(PROVIDER_TIMEOUT, applied).await;
        let result = result.unwrap_or_else(|_| Err("no response within three minutes".to_owned()));
        result.map_err(|reason| self.error(change.name, reason))
    }

    pub(crate) fn error(&self, name: &str, reason: String) -> DnsError {
        // Redacted first: a token that is cut in half would not be found.
        let reason = self.credentials.redact(reason);
        let reason = reason.replace(char::is_control, " ");
        DnsError::Change {
            provider: self.name.clone(),
            name: name.to_owned(),
            reason: reason.chars().take(MAX_REASON_CHARS).collect(),
        }
    }
}

impl fmt::Debug for Provider {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Provider").field(&self.name).finish()
    }
}
