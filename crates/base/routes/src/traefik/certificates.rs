//! The certificates of a router: their domains, and their resolver.

use serde_json::Value;

use super::list;
use crate::builder::Builder;
use crate::domains::issuer;
use crate::{AcmeAccount, Issuer};

const PUBLIC_CAS: [&str; 5] = [
    ".letsencrypt.org",
    ".zerossl.com",
    ".pki.goog",
    ".buypass.",
    ".ssl.com",
];

/// The domains in a key below `tls.domains`. A file's list arrives as JSON objects with commas between them.
pub(super) fn domains(key: &str, value: &str) -> Vec<String> {
    let value = value.to_ascii_lowercase();
    if key != "tls.domains" {
        return if key.starts_with("tls.domains") {
            list(&value)
        } else {
            Vec::new()
        };
    }
    let entries: Vec<Value> = serde_json::from_str(&format!("[{value}]")).unwrap_or_default();
    let names = entries.iter().flat_map(|it| {
        [&it["main"], &it["sans"]]
            .into_iter()
            .chain(it["sans"].as_array().into_iter().flatten())
    });
    names.filter_map(Value::as_str).flat_map(list).collect()
}

/// Unless `is_ordered`, no public CA learns of a new domain: it would publish it in its logs.
pub(super) fn request(
    domains: &[&str],
    is_ordered: bool,
    account: Option<&AcmeAccount>,
    builder: &mut Builder,
) {
    // Such as step-ca, which issues certificates for private domains too.
    let has_own_ca = is_ordered
        && account
            .and_then(|it| it.server.as_ref())
            .is_some_and(|it| !PUBLIC_CAS.iter().any(|ca| it.contains(ca)));
    let (mut public, private): (Vec<&str>, Vec<&str>) = domains.iter().partition(|it| {
        issuer(it) == Issuer::Acme || has_own_ca && it.parse::<std::net::IpAddr>().is_err()
    });
    public.dedup();
    builder.certificate(&private, Issuer::Private);
    builder.certificate(
        &public,
        if is_ordered {
            Issuer::Acme
        } else {
            Issuer::RenewalOnly
        },
    );
    builder
        .sites
        .resolvers
        .extend(account.map(|it| (public.into_iter().map(str::to_owned).collect(), it.clone())));
}
