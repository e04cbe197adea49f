//! Lists and describes networks.

use std::collections::BTreeMap;

use skep_objects::api::network as api;

use super::{Networks, record, view};
use crate::error::{EngineError, Result};
use crate::filters::Filters;

impl Networks {
    /// Networks on this host, those of the swarm that tasks here use included.
    ///
    /// # Errors
    /// An unknown filter.
    pub async fn list(&self, filters: &Filters) -> Result<Vec<api::Network>> {
        filters.validate(&["dangling", "driver", "id", "label", "name", "scope", "type"])?;
        let dangling = filters.flag("dangling")?;
        let kind = filters.get("type").next().map(str::to_owned);
        if let Some(other) = kind
            .as_deref()
            .filter(|kind| !matches!(*kind, "builtin" | "custom"))
        {
            return Err(EngineError::invalid(format!(
                "invalid filter: 'type'='{other}'"
            )));
        }
        let state = self.state();
        let wanted = state.by_id.values().filter(|network| {
            let unused = state
                .members
                .get(&network.id)
                .is_none_or(BTreeMap::is_empty);
            dangling.is_none_or(|dangling| dangling == (unused && !network.is_predefined()))
                && kind
                    .as_deref()
                    .is_none_or(|kind| (kind == "builtin") == network.is_predefined())
                && filters.exact("driver", &network.driver)
                && filters.exact("scope", network.scope())
                && filters.prefix("id", &network.id)
                && filters.pattern("name", &network.name)
                && filters.labels("label", &network.labels())
        });
        Ok(wanted.map(|network| view::network(network, None)).collect())
    }

    /// One network by id, name or unique prefix of an id.
    ///
    /// # Errors
    /// `network x not found`.
    pub async fn inspect(&self, reference: &str, verbose: bool) -> Result<api::Network> {
        let network = self.find(reference)?;
        let members = self.state().members.get(&network.id).cloned();
        let mut shown = view::network(&network, Some(members.unwrap_or_default()));
        if network.swarm {
            self.show_swarm(&mut shown, verbose);
        }
        // Of a swarm's network the managers give out the addresses.
        let subnets = if network.swarm {
            Vec::new()
        } else {
            network.subnets()
        };
        let state = self.state();
        let status = |subnet: &record::Subnet| {
            let status = state.addresses.status(&network.id, subnet);
            (subnet.subnet.to_string(), status)
        };
        let subnets: BTreeMap<String, _> = subnets.iter().map(status).collect();
        drop(state);
        shown.status = (!subnets.is_empty()).then_some(api::NetworkStatus {
            ipam: api::IpamStatus { subnets },
        });
        Ok(shown)
    }

    /// How many containers are on each network, for `info` and `df`.
    #[must_use]
    pub fn is_in_use(&self, id: &str) -> bool {
        self.state()
            .members
            .get(id)
            .is_some_and(|members| !members.is_empty())
    }
}
