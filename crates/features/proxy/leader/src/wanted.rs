//! Decides which certificates to order, renew and remove.

use std::collections::BTreeSet;

use skep_routes::{CertificateRequest, Issuer};

use crate::inventory::{Class, Inventory, Known};
use crate::stored;

/// Whether a request goes to an ACME CA, if the swarm has one.
pub(super) fn is_for_acme(inventory: &Inventory, request: &CertificateRequest) -> bool {
    let is_published = |name: &String| {
        inventory
            .covering(name)
            .any(|it| it.class == Class::Public && it.certificate.names.contains(name))
    };
    match request.from {
        Issuer::Acme => true,
        Issuer::RenewalOnly => request.names.iter().all(is_published),
        Issuer::Private => false,
    }
}

/// Whether one of the domains needs a new certificate from the CA with this `directory`, or else from the private CA.
pub(super) fn is_missing(
    inventory: &Inventory,
    domains: &[String],
    directory: Option<&str>,
) -> bool {
    let is_from_ca = |known: &Known| match (known.class, directory) {
        (Class::Secret, _) => known.is_valid(inventory.now),
        (_, None) => true,
        (Class::Private, Some(_)) => false,
        // Trying a staging environment leaves the certificates that browsers trust.
        (Class::Public, Some(directory)) if stored::is_staging(directory) => true,
        (Class::Staging, Some(directory)) => {
            stored::is_staging(directory) || known.certificate.directory == directory
        }
        (Class::Public, Some(directory)) => {
            ["", directory].contains(&known.certificate.directory.as_str())
        }
    };
    domains.iter().any(|domain| {
        let forced = inventory
            .covering(domain)
            .filter(|it| it.certificate.is_renewal_forced)
            .map(|it| it.certificate.stored_at)
            .max();
        let is_fresh = |it: &Known| {
            it.renewal() > inventory.now
                && (it.class == Class::Secret || Some(it.certificate.stored_at) > forced)
        };
        !inventory
            .covering(domain)
            .any(|it| is_fresh(it) && is_from_ca(it))
    })
}

/// The records of certificates that no domain needs. CAs have rate limits, so theirs are kept until they expire: a service
/// may come back.
pub(super) fn unwanted(
    inventory: &Inventory,
    wanted: &BTreeSet<CertificateRequest>,
) -> Vec<String> {
    let mut needed = BTreeSet::new();
    for domain in wanted.iter().flat_map(|it| &it.names) {
        let Some(best) = inventory.best(domain) else {
            continue;
        };
        needed.insert(&best.name);
        // The successor of one that is due would be issued again at once.
        if best.renewal() <= inventory.now
            || best.certificate.is_renewal_forced
            || !best.is_valid(inventory.now)
        {
            needed.extend(inventory.covering(domain).map(|it| &it.name));
        }
    }
    let is_dispensable = |it: &&Known| {
        it.class == Class::Private
            || it.class != Class::Secret && it.certificate.expires < inventory.now
    };
    inventory
        .all
        .iter()
        .filter(is_dispensable)
        .filter(|it| !needed.contains(&it.name))
        .map(|it| it.name.clone())
        .collect()
}
