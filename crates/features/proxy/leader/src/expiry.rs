//! Reports certificates that are served and about to expire.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use skep_manager::metrics::{MetricFamily, gauge_by};
use skep_objects::problems::{Problem, Subject};
use skep_store::{Store, StoreObject as _, View};
use time::OffsetDateTime;

use crate::inputs;
use crate::inventory::{Class, Inventory};
use crate::leaf::Leaf;

const WARNING_SECONDS: i64 = 14 * 24 * 60 * 60;

const CACHE_TIME: Duration = Duration::from_secs(2);

/// The [`problems`] by service. They are cached, because every task of a list asks for them.
#[derive(Debug, Default)]
pub(crate) struct ExpiryWarnings(Mutex<(Option<Instant>, BTreeMap<String, String>)>);

impl ExpiryWarnings {
    pub fn of(&self, store: &Store, service: &str) -> Option<String> {
        let (read_at, warnings) = &mut *self.0.lock();
        if read_at.is_none_or(|at| at.elapsed() > CACHE_TIME) {
            warnings.clear();
            for problem in problems(&store.view()) {
                warnings.extend(
                    problem
                        .about
                        .iter()
                        .map(|it| (it.id.clone(), problem.line())),
                );
            }
            *read_at = Some(Instant::now());
        }
        warnings.get(service).cloned()
    }
}

/// A problem for each routed domain whose certificate needs attention.
pub(crate) fn problems(view: &View) -> Vec<Problem> {
    let inventory = Inventory::of(view);
    let now = inventory.now;
    if inventory
        .all
        .iter()
        .all(|it| it.certificate.expires - now > WARNING_SECONDS)
    {
        return Vec::new();
    }
    let mut addresses = inputs::sites(view).addresses();
    addresses.retain(|address| !address.url.starts_with("http://"));
    let problem = |address: skep_routes::Address| {
        let known = inventory.best(&address.host)?;
        let (leaf, secret) = (
            &known.leaf,
            (known.class == Class::Secret).then_some(&known.name),
        );
        let services = address.service_ids.iter().filter_map(|id| view.service(id));
        let tense = if leaf.end > now {
            "expires"
        } else {
            "has expired"
        };
        let date = OffsetDateTime::from_unix_timestamp(leaf.end).ok()?.date();
        is_expiring(leaf, secret.is_some(), now).then(|| Problem {
            check: "certificates".to_owned(),
            text: format!("The certificate for {} {tense} on {date}", address.host),
            why: match secret {
                Some(name) => format!(
                    "it is from the secret {name}, which skep does not renew: add a new one"
                ),
                None => "it should have been renewed by now: see `skep certificate ls`".to_owned(),
            },
            about: services
                .map(|it| Subject::new("services", &it.id, it.name()))
                .collect(),
            source: address.host,
            ..Problem::default()
        })
    };
    let mut found: Vec<Problem> = addresses.into_iter().filter_map(problem).collect();
    found.sort_by(|one, other| one.source.cmp(&other.source));
    found.dedup();
    found
}

/// When the certificate of each domain that needs one expires.
#[must_use]
#[allow(clippy::cast_precision_loss)] // seconds since 1970
pub fn metrics(view: &View) -> MetricFamily {
    let (inventory, sites) = (Inventory::of(view), inputs::sites(view));
    let domains = sites
        .all()
        .flat_map(|it| &it.certificates)
        .flat_map(|it| &it.names);
    let ends: BTreeMap<&str, f64> = domains
        .map(|it| {
            (
                it.as_str(),
                inventory.best(it).map_or(0, |it| it.leaf.end) as f64,
            )
        })
        .collect();
    gauge_by(
        "skep_certificate_expiry_timestamp_seconds",
        "When the domain's certificate expires; 0 if it has none",
        "domain",
        ends,
    )
}

/// A CA may issue certificates for less than 14 days. They are renewed with more than a quarter of their life left.
fn is_expiring(leaf: &Leaf, is_given: bool, now: i64) -> bool {
    let left = leaf.end - now;
    left <= WARNING_SECONDS && (is_given || left < (leaf.end - leaf.begin) / 4)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_certificate_of_a_ca_is_reported_only_when_its_renewal_is_late() {
        const DAY: i64 = 24 * 60 * 60;
        for (days, left, is_given, expected) in [
            (90, 15, false, false),
            (90, 14, false, true),
            (6, 2, false, false),
            (6, 1, false, true),
            (6, 5, true, true),
            (365, 15, true, false),
            (365, -1, true, true),
        ] {
            let leaf = Leaf {
                names: Vec::new(),
                begin: 0,
                end: days * DAY,
                ..Leaf::default()
            };
            assert_eq!(
                is_expiring(&leaf, is_given, (days - left) * DAY),
                expected,
                "{left} of {days}"
            );
        }
    }
}
