//! Networks that plugins allocate in whole or in part.

use skep_objects::swarmkit::Network;

use super::{NetworkError, Networks};
use crate::plugin_records::{Grant, GrantedPool, NO_ADDRESSES};

impl Networks {
    /// Fills in what the network's plugins have not given. The driver state of a plugin's network is the plugin's.
    pub fn allocate_granted(
        &mut self,
        network: &mut Network,
        grant: &Grant,
    ) -> Result<(), NetworkError> {
        let ipam = network.spec.as_ref().and_then(|spec| spec.ipam.as_ref());
        let giver = ipam.and_then(|ipam| ipam.driver.as_ref());
        let has_none = giver.is_some_and(|giver| giver.name == NO_ADDRESSES);
        let subnets = grant
            .pools
            .iter()
            .filter_map(|pool| pool.subnet.parse().ok());
        for subnet in subnets {
            // Other networks avoid it. The plugin decides whether it may overlap with their subnets.
            self.pools.take(&network.id, subnet);
        }
        let given = grant.pools.iter().map(GrantedPool::config).collect();
        let is_given = has_none || !grant.ipam_driver.is_empty();
        self.allocate_spanning(network, is_given.then_some(given))
    }
}
