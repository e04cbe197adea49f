//! Makes the network namespaces of containers.

use std::path::Path;

use skep_net::Net;
use skep_runtime::shim::ShimState;

use super::Networking;
use super::plan::NetworkPlan;
use crate::container::spec::{oci, remap};
use crate::error::Result;
use crate::record::Record;

impl Networking {
    /// Makes the network namespace that a container is created in.
    pub(in crate::container) async fn make_netns(
        &self,
        record: &Record,
        plan: &NetworkPlan,
    ) -> Result<()> {
        if plan.own.is_empty() {
            return Ok(());
        }
        let netns = plan.own.clone();
        let make = move |net: &Net| net.create_netns(&netns).map(drop);
        self.networks
            .kernel("failed to create network namespace", make)
            .await?;
        if remap::map_of(&record.host_config, &self.config).is_none() {
            return Ok(());
        }
        // The container's root has no right to set these, since the network is the host's.
        let (netns, values) = (plan.own.clone(), oci::of_network(&record.host_config));
        let set = move |net: &Net| net.set_sysctls(&netns, &values);
        let doing = "failed to set up network namespace";
        self.networks.kernel(doing, set).await
    }

    /// Takes over the network namespace that a container has made.
    pub(in crate::container) async fn adopt_netns(
        &self,
        plan: &NetworkPlan,
        bundle: &Path,
    ) -> Result<()> {
        if plan.own.is_empty() {
            return Ok(());
        }
        let (id, bundle) = (plan.own.clone(), bundle.to_owned());
        let adopt = move |net: &Net| {
            let shim = ShimState::load(&bundle).ok().flatten();
            net.adopt_netns(&id, shim.map_or(0, |shim| shim.pid))
                .map(drop)
        };
        let doing = "failed to create network namespace";
        self.networks.kernel(doing, adopt).await
    }
}
