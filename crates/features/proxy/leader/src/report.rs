//! A service's domains, certificates and routing problems, as shown to users.

use std::collections::BTreeMap;

use serde::Serialize;
use skep_objects::skep_v1::FrontCertificate;
use skep_store::View;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::leaf::Leaf;
use super::{routing, stored};

/// The names of one service. Its fields are written as the Engine API writes them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ServiceNames {
    pub places: Vec<ServiceAddress>,
    /// Labels that are not understood, and certificates that are missing, with the next try.
    pub trouble: String,
}

/// An address by which clients reach a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ServiceAddress {
    /// `https://shop.example.com`
    pub address: String,
    /// The domain's issuer: empty until a certificate is issued, `skep` for a self-signed one.
    pub certificate: String,
    /// When the certificate expires; empty if it never does.
    pub expires: String,
}

impl ServiceNames {
    /// The names of the service with this id.
    #[must_use]
    pub fn of(view: &View, service: &str) -> Self {
        let (sites, _) = routing::sites(view);
        let certificates = stored::all(view).all;
        let addresses = sites.addresses().into_iter();
        let own = addresses.filter(|address| address.service_ids.contains(service));
        let place = |address: skep_routes::Address| {
            let known = certificate_for(&certificates, &address.host);
            let is_plain = address.url.starts_with("http://");
            let (certificate, expires) = match known.filter(|_| !is_plain) {
                Some(known) if known.expires == i64::MAX => ("skep".to_owned(), String::new()),
                Some(known) => {
                    let issuer = Leaf::read(&known.chain).map(|leaf| leaf.issuer);
                    let ends = OffsetDateTime::from_unix_timestamp(known.expires).ok();
                    let ends = ends.and_then(|ends| ends.format(&Rfc3339).ok());
                    (issuer.unwrap_or_default(), ends.unwrap_or_default())
                }
                None => Default::default(),
            };
            ServiceAddress {
                address: address.url,
                certificate,
                expires,
            }
        };
        Self {
            places: own.map(place).collect(),
            trouble: problems(view).remove(service).unwrap_or_default(),
        }
    }
}

/// The certificate that nodes serve for a domain, among [`stored::all`].
pub(crate) fn certificate_for<'a>(
    all: &'a [FrontCertificate],
    domain: &str,
) -> Option<&'a FrontCertificate> {
    let wildcard = domain
        .split_once('.')
        .map(|(_, parent)| format!("*.{parent}"));
    let covers = |name: &String| name == domain || Some(name) == wildcard.as_ref();
    all.iter().rev().find(|it| it.names.iter().any(covers))
}

/// Routing problems, by the services' ids.
#[must_use]
pub fn problems(view: &View) -> BTreeMap<String, String> {
    routing::read(view).problems
}
