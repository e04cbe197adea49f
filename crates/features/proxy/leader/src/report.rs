//! A service's domains, certificates and routing problems, as shown to users.

use std::collections::BTreeMap;

use serde::Serialize;
use skep_store::{StoreObject as _, View};

use crate::inventory::Inventory;
use crate::maintenance::Maintenance;
use crate::{inputs, listing, routing, stored};

/// The names of one service. Its fields are written as the Engine API writes them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ServiceNames {
    pub places: Vec<ServiceAddress>,
    /// Labels that are not understood, and certificates that are missing, with the next try.
    pub trouble: String,
    /// The text with which the addresses answer, or empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub maintenance: String,
}

/// An address by which clients reach a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ServiceAddress {
    /// `https://shop.example.com`
    pub address: String,
    /// The domain's issuer: empty until a certificate is issued, `skep` for the swarm's own.
    pub certificate: String,
    /// When the certificate expires; empty if it never does.
    pub expires: String,
}

impl ServiceNames {
    /// The names of the service with this id.
    #[must_use]
    pub fn of(view: &View, service: &str) -> Self {
        let inventory = Inventory::of(view);
        let mut addresses = inputs::sites(view).addresses();
        addresses.retain(|address| address.service_ids.contains(service));
        addresses.dedup_by(|one, other| one.url == other.url);
        let place = |address: skep_routes::Address| {
            let known = inventory.best(&address.host);
            let is_plain = address.url.starts_with("http://");
            let (certificate, expires) = match known.filter(|_| !is_plain) {
                Some(known) => (
                    known.leaf.issuer.clone(),
                    stored::format_time(known.certificate.expires),
                ),
                None => Default::default(),
            };
            ServiceAddress {
                address: address.url,
                certificate,
                expires,
            }
        };
        Self {
            places: addresses.into_iter().map(place).collect(),
            trouble: problems(view).remove(service).unwrap_or_default(),
            maintenance: Maintenance::texts(view).remove(service).unwrap_or_default(),
        }
    }
}

/// A row of `GET /routes`.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct RouteInfo {
    address: String,
    domain: String,
    /// Empty for a container.
    #[serde(rename = "ServiceID")]
    service_id: String,
    service_name: String,
    backend: String,
    #[serde(rename = "CertificateID")]
    certificate_id: String,
    error: String,
}

/// All routes, and a row without an address for each service whose routes are all disabled.
#[must_use]
pub fn routes(view: &View) -> Vec<RouteInfo> {
    let (addresses, inventory, problems) = (
        inputs::sites(view).addresses(),
        Inventory::of(view),
        problems(view),
    );
    let row = |id: &String| RouteInfo {
        service_id: view.service(id).map(|it| it.id.clone()).unwrap_or_default(),
        service_name: view
            .service(id)
            .map_or(id.as_str(), |it| it.name())
            .to_owned(),
        error: problems.get(id).cloned().unwrap_or_default(),
        ..RouteInfo::default()
    };
    let mut rows = Vec::new();
    for address in &addresses {
        let certificate = inventory
            .best(&address.host)
            .filter(|_| !address.url.starts_with("http://"));
        rows.extend(address.service_ids.iter().map(|id| {
            RouteInfo {
                address: address.url.clone(),
                domain: address.host.clone(),
                backend: address.backend.clone(),
                certificate_id: certificate
                    .map(|it| listing::id(&it.name))
                    .unwrap_or_default(),
                ..row(id)
            }
        }));
    }
    rows.extend(
        problems
            .keys()
            .filter(|id| !addresses.iter().any(|it| it.service_ids.contains(*id)))
            .map(row),
    );
    rows
}

/// Routing problems, by the services' ids.
#[must_use]
pub fn problems(view: &View) -> BTreeMap<String, String> {
    routing::read(view).problems
}
