//! All certificates of the swarm, and which of them is served for a domain.

use std::collections::BTreeMap;

use skep_objects::skep_v1::{FrontCertificate, FrontCertificates};
use skep_store::View;

use crate::leaf::Leaf;
use crate::{secrets, stored};

/// A certificate with a shorter lifetime is renewed at half of it, as Let's Encrypt advises.
const SHORT_LIFETIME_SECONDS: i64 = 10 * 24 * 60 * 60;

/// In rising order of preference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Class {
    Private,
    Staging,
    Public,
    Secret,
}

#[derive(Debug)]
pub(crate) struct Known {
    /// Of its record, or of its secret.
    pub name: String,
    pub class: Class,
    pub certificate: FrontCertificate,
    pub leaf: Leaf,
}

#[derive(Debug)]
pub(crate) struct Inventory {
    pub all: Vec<Known>,
    /// In seconds since 1970.
    pub now: i64,
    by_domain: BTreeMap<String, Vec<usize>>,
}

impl Known {
    pub fn new(name: String, certificate: FrontCertificate, is_secret: bool) -> Self {
        let leaf = Leaf::read(&certificate.chain).unwrap_or_default();
        let class = match () {
            () if is_secret => Class::Secret,
            // Release be4ad317 made self-signed ones, which never expire.
            () if certificate.is_private || certificate.expires == i64::MAX => Class::Private,
            () if stored::is_staging(&certificate.directory)
                || stored::is_staging(&leaf.issuer) =>
            {
                Class::Staging
            }
            () => Class::Public,
        };
        Self {
            name,
            class,
            certificate,
            leaf,
        }
    }

    /// When it is to be replaced. A CA cannot postpone that into the last tenth of its lifetime.
    pub fn renewal(&self) -> i64 {
        let end = self.certificate.expires;
        let lifetime = end.saturating_sub(self.leaf.begin);
        match self.certificate.renew_at {
            _ if self.class == Class::Secret || end == i64::MAX => end,
            0 if lifetime < SHORT_LIFETIME_SECONDS => end - lifetime / 2,
            0 => end - lifetime / 3,
            suggested => suggested.min(end - lifetime / 10),
        }
    }

    pub fn is_valid(&self, now: i64) -> bool {
        (self.leaf.begin..self.certificate.expires).contains(&now)
    }
}

impl Inventory {
    pub fn of(view: &View) -> Self {
        let stored = stored::named(view)
            .into_iter()
            .map(|(name, it)| Known::new(name, it, false));
        let secrets = secrets::certificates(view)
            .into_iter()
            .map(|(name, it)| Known::new(name, it, true));
        let all: Vec<Known> = stored.chain(secrets).collect();
        let mut by_domain: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for (index, known) in all.iter().enumerate() {
            for domain in &known.certificate.names {
                by_domain.entry(domain.clone()).or_default().push(index);
            }
        }
        Self {
            all,
            now: stored::now(),
            by_domain,
        }
    }

    /// Those for the domain itself, and for its wildcard.
    pub fn covering(&self, domain: &str) -> impl Iterator<Item = &Known> + use<'_> {
        let wildcard = domain
            .split_once('.')
            .and_then(|(_, parent)| self.by_domain.get(&format!("*.{parent}")));
        self.by_domain
            .get(domain)
            .into_iter()
            .chain(wildcard)
            .flatten()
            .map(|index| &self.all[*index])
    }

    /// A valid one first, then by class. Among secrets an exact name wins, among others the newest.
    pub fn best(&self, domain: &str) -> Option<&Known> {
        self.covering(domain).max_by_key(|it| {
            let is_exact_secret =
                it.class == Class::Secret && it.certificate.names.iter().any(|name| name == domain);
            (
                it.is_valid(self.now),
                it.class,
                is_exact_secret,
                it.certificate.stored_at,
                it.certificate.expires,
                &it.name,
            )
        })
    }

    /// What nodes get: each certificate with the names for which it is the best.
    pub fn served(&self) -> FrontCertificates {
        let served = self.all.iter().map(|known| {
            let mut certificate = known.certificate.clone();
            certificate.names.retain(|name| {
                self.best(name)
                    .is_some_and(|best| std::ptr::eq(best, known))
            });
            certificate
        });
        FrontCertificates {
            all: served.filter(|it| !it.names.is_empty()).collect(),
        }
    }

    /// When a certificate next becomes valid, due or expired.
    pub fn next_change(&self) -> Option<i64> {
        let times = self
            .all
            .iter()
            .flat_map(|it| [it.leaf.begin, it.renewal(), it.certificate.expires]);
        times.filter(|at| *at > self.now).min()
    }
}
