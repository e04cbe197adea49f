//! Certificates as `skep certificate ls` shows them, with those that are not issued yet.

use std::collections::BTreeSet;

use serde::Serialize;
use skep_store::View;

use crate::inventory::{Class, Inventory, Known};
use crate::routing::{BLOCKED, RouteState};
use crate::stored::{self, format_time};
use crate::{attempts, wanted};

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct CertificateInfo {
    #[serde(rename = "ID")]
    pub id: String,
    pub domains: Vec<String>,
    source: &'static str,
    issuer: String,
    serial: String,
    /// Of its ACME CA.
    directory: String,
    not_before: String,
    not_after: String,
    renew_at: String,
    status: &'static str,
    pub in_use: bool,
    /// A new one is being ordered.
    renewing: bool,
    pub secret: String,
    error: String,
}

/// It follows from the record's name, and so stays the same through renewals.
pub(crate) fn id(name: &str) -> String {
    format!("{:.12}", stored::key(&[name.to_owned()]))
}

pub(crate) fn list(
    view: &View,
    inventory: &Inventory,
    routes: &RouteState,
) -> Vec<CertificateInfo> {
    let domains = routes.certificates.iter().flat_map(|it| &it.names);
    let used: BTreeSet<&String> = domains
        .filter_map(|it| Some(&inventory.best(it)?.name))
        .collect();
    let mut rows: Vec<_> = inventory
        .all
        .iter()
        .map(|it| row(it, used.contains(&it.name), inventory.now))
        .collect();
    let attempts = attempts::all(view);
    for (request, ca) in routes.requests(view, inventory) {
        if !wanted::is_missing(inventory, &request.names, ca.directory.as_deref()) {
            continue;
        }
        let failed = attempts
            .iter()
            .find(|it| !it.cause.is_empty() && stored::is_same_set(&it.names, &request.names));
        let error = match failed {
            _ if routes.is_blocked(&ca) => BLOCKED.to_owned(),
            Some(it) => format!("{}; next try at {}", it.cause, format_time(it.next_try)),
            None => String::new(),
        };
        let served: Vec<String> = request
            .names
            .iter()
            .filter_map(|it| Some(id(&inventory.best(it)?.name)))
            .collect();
        for row in rows.iter_mut().filter(|it| served.contains(&it.id)) {
            (row.renewing, row.error) = (true, error.clone());
        }
        if served.len() < request.names.len() {
            rows.push(CertificateInfo {
                id: id(&format!("certificate {}", stored::key(&request.names))),
                domains: request.names.clone(),
                source: if ca.directory.is_some() {
                    "acme"
                } else {
                    "swarm"
                },
                directory: ca.directory.unwrap_or_default(),
                status: if failed.is_some() {
                    "failed"
                } else {
                    "pending"
                },
                in_use: true,
                renewing: true,
                error,
                ..CertificateInfo::default()
            });
        }
    }
    rows.sort_by(|one, other| (&one.domains, &one.id).cmp(&(&other.domains, &other.id)));
    rows
}

fn row(known: &Known, in_use: bool, now: i64) -> CertificateInfo {
    let Known {
        certificate, leaf, ..
    } = known;
    let is_secret = known.class == Class::Secret;
    CertificateInfo {
        id: id(&known.name),
        domains: certificate.names.clone(),
        source: match known.class {
            Class::Secret => "secret",
            Class::Private => "swarm",
            _ if certificate.is_imported => "imported",
            Class::Staging | Class::Public => "acme",
        },
        issuer: leaf.issuer.clone(),
        serial: leaf.serial.clone(),
        directory: certificate.directory.clone(),
        not_before: format_time(leaf.begin),
        not_after: format_time(leaf.end),
        renew_at: if in_use && !is_secret {
            format_time(known.renewal())
        } else {
            String::new()
        },
        status: match known.is_valid(now) {
            true => "valid",
            false if leaf.begin > now => "pending",
            false => "expired",
        },
        in_use,
        secret: if is_secret {
            known.name.clone()
        } else {
            String::new()
        },
        ..CertificateInfo::default()
    }
}
