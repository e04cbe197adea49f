//! Decides which certificates to order, renew and remove.

use std::collections::BTreeSet;

use skep_objects::skep_v1::FrontCertificate;
use skep_routes::{CertificateRequest, Issuer};
use skep_store::View;

use super::leaf::Leaf;
use super::{secrets, stored};

/// The certificates that are missing or have less than a third of their lifetime left. User-supplied ones are not
/// renewed, and a self-signed one suffices for public domains only while there is no CA.
pub(super) fn missing<'a>(
    view: &View,
    wanted: &'a BTreeSet<CertificateRequest>,
    has_ca: bool,
    now: i64,
) -> Vec<&'a CertificateRequest> {
    let stored = stored::named(view)
        .into_iter()
        .map(|(_, certificate)| certificate);
    let fresh = stored.filter(|it| renewal(it) > now);
    let given = secrets::certificates(view)
        .into_iter()
        .map(|(_, certificate)| certificate)
        .filter(|it| it.expires > now);
    let mut known = BTreeSet::new();
    let mut made_here = BTreeSet::new();
    for certificate in fresh.chain(given) {
        match certificate.expires {
            i64::MAX => made_here.extend(certificate.names),
            _ => known.extend(certificate.names),
        }
    }
    let is_missing = |wanted: &&CertificateRequest| {
        let does = wanted.from == Issuer::SelfSigned || !has_ca;
        let has = |name: &String| known.contains(name) || does && made_here.contains(name);
        let is_known = |name: &String| {
            let below = || {
                name.split_once('.')
                    .map(|(_, parent)| format!("*.{parent}"))
            };
            has(name) || below().is_some_and(|wildcard| has(&wildcard))
        };
        !wanted.names.iter().all(is_known)
    };
    wanted.iter().filter(is_missing).collect()
}

/// Record names of stored certificates whose names no service has any more, or a fresh one of a CA has too. CAs have
/// rate limits, so their certificates are kept until they expire: a service may come back.
pub(super) fn unwanted(
    view: &View,
    wanted: &BTreeSet<CertificateRequest>,
    now: i64,
) -> Vec<String> {
    let mut names: BTreeSet<&String> = wanted.iter().flat_map(|wanted| &wanted.names).collect();
    let is_over = |it: &FrontCertificate| it.expires == i64::MAX || it.expires < now;
    let stored = stored::named(view);
    // Fresh as `missing` sees it, or what is removed here would be made again at once.
    for (_, fresh) in stored
        .iter()
        .filter(|(_, it)| !is_over(it) && renewal(it) > now)
    {
        names.retain(|name| !fresh.names.contains(name));
    }
    let unwanted = stored.into_iter().filter(|(_, certificate)| {
        is_over(certificate) && !certificate.names.iter().any(|name| names.contains(name))
    });
    unwanted.map(|(name, _)| name).collect()
}

/// When the next certificate is to be replaced, of those that are not yet.
pub(super) fn next_renewal(view: &View, now: i64) -> Option<i64> {
    let stored = stored::named(view).into_iter();
    let times = stored.map(|(_, certificate)| renewal(&certificate));
    times.filter(|at| *at > now).min()
}

/// When a certificate is to be replaced, in seconds since 1970: some live for a day, others for a year.
fn renewal(certificate: &FrontCertificate) -> i64 {
    let end = certificate.expires;
    let begin = Leaf::read(&certificate.chain).map_or(end, |leaf| leaf.begin);
    end - end.saturating_sub(begin) / 3
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_renewed_when_a_third_of_its_life_is_left() {
        let mut params = rcgen::CertificateParams::new(vec!["a.test".to_owned()]).unwrap();
        let at = |seconds: i64| time::OffsetDateTime::from_unix_timestamp(seconds).unwrap();
        params.not_before = at(1_000);
        params.not_after = at(4_000);
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate = FrontCertificate {
            chain: params.self_signed(&key).unwrap().pem(),
            expires: 4_000,
            ..FrontCertificate::default()
        };
        assert_eq!(renewal(&certificate), 3_000);
    }
}
