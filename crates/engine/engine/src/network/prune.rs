//! Removes unused networks.

use std::collections::BTreeMap;
use std::time::SystemTime;

use skep_objects::api::network::NetworkPrune;

use super::{GATEWAY_BRIDGE, Networks};
use crate::error::Result;
use crate::filters::Filters;
use crate::timestamp;

/// Which networks a request to prune means, by when they were made and by their labels.
///
/// # Errors
/// An unknown filter.
pub fn prunable(filters: &Filters) -> Result<impl Fn(&str, &BTreeMap<String, String>) -> bool> {
    filters.validate(&["until", "label", "label!"])?;
    let until = crate::filters::until(filters, SystemTime::now())?;
    Ok(move |created: &str, labels: &BTreeMap<String, String>| {
        let is_old = |until| timestamp::parse(created).is_some_and(|at| at < until);
        until.is_none_or(is_old) && filters.labels("label", labels) && filters.labels_absent(labels)
    })
}

impl Networks {
    /// Removes networks without endpoints.
    ///
    /// # Errors
    /// An unknown filter.
    pub async fn prune(&self, filters: &Filters) -> Result<NetworkPrune> {
        let prunable = prunable(filters)?;
        let _changes = self.0.changes.lock().await;
        let wanted: Vec<_> = self
            .state()
            .by_id
            .values()
            .filter(|network| {
                !network.is_predefined() && !network.swarm && network.name != GATEWAY_BRIDGE
            })
            .filter(|network| prunable(&network.created, &network.labels()))
            .cloned()
            .collect();
        let mut pruned = NetworkPrune::default();
        for network in wanted {
            if !self.is_in_use(&network.id) && self.remove_local(&network).await.is_ok() {
                pruned
                    .networks_deleted
                    .get_or_insert_default()
                    .push(network.name.clone());
            }
        }
        let reclaimed = BTreeMap::from([("reclaimed".to_owned(), "0".to_owned())]);
        self.0.events.publish("network", "prune", "", reclaimed);
        Ok(pruned)
    }
}
