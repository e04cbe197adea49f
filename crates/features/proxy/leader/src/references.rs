//! The secrets and configs that routes and the proxy's settings name.

use skep_manager::Reference;
use skep_manager::support::{labels, labels_of_swarm, newest_config, newest_secret};
use skep_objects::problems::Subject;
use skep_objects::{ACME_DNS_LABEL, HTTP_PAGE_LABEL};
use skep_routes::ServiceInfo;
use skep_store::{StoreObject as _, View};

pub(super) fn all(view: &View) -> Vec<Reference> {
    let swarm = view.the_cluster().and_then(|it| labels_of_swarm(it));
    let setting = |label: &str| swarm?.get(label);
    let dns = setting(ACME_DNS_LABEL).and_then(|it| newest_secret(view, it.split_once(':')?.1));
    let page = setting(HTTP_PAGE_LABEL).and_then(|it| newest_config(view, it));
    let mut all = Vec::new();
    all.extend(dns.map(|it| Reference::by_setting(&it.id, ACME_DNS_LABEL)));
    all.extend(page.map(|it| Reference::by_setting(&it.id, HTTP_PAGE_LABEL)));
    for service in view.services() {
        let info = ServiceInfo {
            name: service.name().to_owned(),
            labels: labels(service).cloned().unwrap_or_default(),
            ..ServiceInfo::default()
        };
        for names in skep_routes::secrets_of_labels(&info) {
            let secret = names.iter().find_map(|it| newest_secret(view, it));
            let user = Subject::new("services", &service.id, service.name());
            all.extend(secret.map(|it| Reference::new(&it.id, user)));
        }
    }
    all
}
