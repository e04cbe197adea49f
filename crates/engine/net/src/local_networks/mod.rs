//! The networks that end at this host: bridges, macvlans, and the ports that containers have on the host.

mod bridges;
mod given;
mod ports;
mod tables;

use std::collections::{BTreeMap, BTreeSet};

use tokio::runtime::Handle;

use crate::bridge::Bridge;
use crate::config::NetConfig;
use crate::endpoint::{AttachedEndpoint, EndpointSpec};
use crate::error::NetError;
use crate::firewall::{Forwarding, HostRules};
use crate::host_namespace::HostNamespace;
use crate::macvlan::Macvlans;
use crate::publish::{OpenPort, Ports, Relays, ephemeral_range};
use crate::sandbox::Sandbox;
use crate::warning::Warning;

#[derive(Debug)]
pub(crate) struct LocalNetworks {
    /// The directory in which ufw has its files.
    etc: std::path::PathBuf,
    pub bridges: BTreeMap<String, Bridge>,
    pub macvlans: Macvlans,
    /// The host's interface on the ingress network: its packets pass firewalls like those of bridges.
    pub ingress_interface: Option<String>,
    pub warnings: BTreeSet<Warning>,
    pub rules: HostRules,
    ports: Ports,
    relays: Relays,
    /// Whether the kernel has exactly the published ports of this run, and none of an earlier one.
    ports_are_known: bool,
    /// Ports that are reached at the containers' own addresses, by owner.
    open_ports: BTreeMap<String, Vec<OpenPort>>,
    /// Whether forwarding is turned on for the first bridge.
    forwards: bool,
    forwards_for_containers_only: bool,
}

impl LocalNetworks {
    /// Finds out what an earlier run left in the host's tables.
    pub fn open(
        config: &NetConfig,
        host: &mut HostNamespace,
        runtime: &Handle,
    ) -> Result<LocalNetworks, NetError> {
        let rules = HostRules::open(&host.instance, &mut host.nft, config.rules);
        let mut networks = LocalNetworks {
            bridges: BTreeMap::new(),
            macvlans: Macvlans::default(),
            ingress_interface: None,
            etc: config.etc.clone(),
            warnings: BTreeSet::new(),
            rules: rules.map_err(NetError::netlink("read nf_tables"))?,
            ports: Ports::new(ephemeral_range(), host.has_ipv6, config.rules),
            relays: Relays::new(runtime, host.netns.clone()),
            ports_are_known: false,
            open_ports: BTreeMap::new(),
            forwards: config.ip_forward,
            forwards_for_containers_only: config.forward_drop,
        };
        if !config.forward_drop {
            networks.forwarding(host, true).open()?;
            networks.forwarding(host, false).open()?;
        }
        Ok(networks)
    }

    fn forwarding<'a>(&'a mut self, host: &'a mut HostNamespace, v4: bool) -> Forwarding<'a> {
        let rules = &mut self.rules;
        Forwarding { host, rules, v4 }
    }

    /// Turns forwarding on in a family, whether or not bridges ask for it.
    pub fn turn_forwarding_on(
        &mut self,
        host: &mut HostNamespace,
        v4: bool,
    ) -> Result<(), NetError> {
        let for_containers_only = self.forwards_for_containers_only;
        self.forwarding(host, v4).turn_on(for_containers_only)
    }

    /// The host's interfaces by which packets of containers pass.
    pub fn container_interfaces(&self) -> Vec<String> {
        let bridges = self.bridges.values().map(|it| &it.spec.bridge);
        bridges.chain(&self.ingress_interface).cloned().collect()
    }

    /// Connects a container to a network.
    pub fn attach(
        &self,
        host: &mut HostNamespace,
        sandbox: &mut Sandbox,
        spec: &EndpointSpec,
    ) -> Result<AttachedEndpoint, NetError> {
        if let Some(given) = &spec.given {
            return Self::attach_given(host, sandbox, spec, given);
        }
        if self.macvlans.get(&spec.network_id).is_some() {
            return self.macvlans.attach(host, sandbox, spec);
        }
        self.attach_to_bridge(host, sandbox, spec)
    }

    /// Removes the daemon's rules from the host, and sets what it changed there to what it was.
    pub fn leave_host(&mut self, host: &mut HostNamespace) -> Result<(), NetError> {
        let mut results = Vec::new();
        for v4 in [true, false] {
            results.push(self.forwarding(host, v4).restore());
            results.push(self.leave_firewall(host, v4));
        }
        let removed = self.rules.remove(&mut host.nft);
        results.push(removed.map_err(NetError::netlink("remove firewall tables")));
        NetError::collect(results)
    }
}
