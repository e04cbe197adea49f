//! Turns on the kernel's forwarding between networks, for containers only.
//!
//! If forwarding was off before, the host was no router and must not become one. So the daemon drops
//! forwarded packets that neither come from containers nor go to them. As in Docker, the policy of
//! `iptables`' FORWARD chain does this. An administrator who wants a router adds rules there, or turns
//! forwarding on before the daemon starts.
//!
//! When skep is removed from the host, both are restored: [`Forwarding::restore`].

use std::collections::BTreeSet;
use std::path::Path;

use skep_netlink::nft::{BaseChain, Family, Policy};
use skep_netlink::sysctl;

use super::{HostRules, LegacyTables, iptables};
use crate::error::NetError;
use crate::host_namespace::HostNamespace;

/// Something that this daemon changed of a family's forwarding. An empty chain in its own table tells the next
/// daemon.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ForwardingChange {
    TurnedOn,
    /// The policy of the FORWARD chain is to drop, so that forwarding is for containers only.
    Closed,
    WasOpen,
}

impl ForwardingChange {
    const ALL: [Self; 3] = [Self::TurnedOn, Self::Closed, Self::WasOpen];

    /// The chain that records it.
    pub fn chain(self) -> &'static str {
        match self {
            Self::TurnedOn => "turned-forwarding-on",
            Self::Closed => "forwards-for-containers-only",
            Self::WasOpen => "forwarded-for-all-before",
        }
    }

    /// Those that an earlier daemon's chains record.
    pub fn among(chains: &[String]) -> BTreeSet<Self> {
        let is_recorded = |change: &Self| chains.iter().any(|chain| chain == change.chain());
        let recorded: BTreeSet<Self> = Self::ALL.into_iter().filter(is_recorded).collect();
        // Skep 0.1.0 recorded only this change, but always made the others with it.
        if recorded.contains(&Self::Closed) && recorded.len() == 1 {
            return Self::ALL.into();
        }
        recorded
    }
}

/// Forwarding in one address family.
#[derive(Debug)]
pub(crate) struct Forwarding<'a> {
    pub host: &'a mut HostNamespace,
    pub rules: &'a mut HostRules,
    pub v4: bool,
}

impl Forwarding<'_> {
    /// The kernel's switch, below `/proc/sys/net`.
    fn switch(&self) -> &'static str {
        match self.v4 {
            true => "ipv4/ip_forward",
            false => "ipv6/conf/all/forwarding",
        }
    }

    fn family(&self) -> Family {
        if self.v4 { Family::Ip } else { Family::Ip6 }
    }

    /// Enables forwarding if it is off: for containers only, or for all traffic.
    pub fn turn_on(&mut self, for_containers_only: bool) -> Result<(), NetError> {
        let (v4, switch) = (self.v4, self.switch());
        let path = Path::new("/proc/sys/net").join(switch);
        let is_off = || std::fs::read_to_string(&path).is_ok_and(|text| text.trim() == "0");
        if !self.host.netns.run(is_off)? {
            return Ok(());
        }
        if for_containers_only && self.rules.is_on(v4) {
            // Done before forwarding is enabled, so that no other packet passes.
            self.close()?;
        } else {
            self.record(&[ForwardingChange::TurnedOn])?;
            tracing::warn!(
                "forwarding is turned on: the host routes all traffic that its own firewall allows"
            );
        }
        let turn_on = || {
            if !v4 {
                keep_accepting_router_advertisements();
            }
            sysctl(switch, "1")
        };
        Ok(self.host.netns.run(turn_on)??)
    }

    /// Allows forwarding of all traffic if an earlier run restricted it.
    pub fn open(&mut self) -> Result<(), NetError> {
        if !self.rules.has_changed(self.v4, ForwardingChange::Closed) {
            return Ok(());
        }
        self.set_policy(Policy::Accept)?;
        self.record(&[ForwardingChange::TurnedOn])
    }

    /// Drops forwarded packets of all but containers.
    fn close(&mut self) -> Result<(), NetError> {
        use ForwardingChange::{Closed, TurnedOn, WasOpen};
        // Recorded first, so that a daemon that restarts after a crash between the two steps knows it.
        let was_open = self.rules.has_changed(self.v4, WasOpen) || self.is_open()?;
        let changes: &[ForwardingChange] = match was_open {
            true => &[TurnedOn, Closed, WasOpen],
            false => &[TurnedOn, Closed],
        };
        self.record(changes)?;
        self.set_policy(Policy::Drop)
    }

    fn legacy_tables(&self) -> Result<Option<LegacyTables>, NetError> {
        let v4 = self.v4;
        Ok(self.host.netns.run(|| LegacyTables::find(v4))?)
    }

    /// Whether the FORWARD chain accepts what no rule decides. One that is not there does.
    fn is_open(&mut self) -> Result<bool, NetError> {
        if let Some(legacy) = self.legacy_tables()? {
            return Ok(!legacy.is_closed());
        }
        let family = self.family();
        let chains = self.host.nft.base_chains(family);
        let chains = chains.map_err(NetError::netlink("read the host's firewall"))?;
        let drops = |chain: &BaseChain| {
            iptables::is_forward_chain(family, chain) && chain.policy == Policy::Drop
        };
        Ok(!chains.iter().any(drops))
    }

    fn set_policy(&mut self, policy: Policy) -> Result<(), NetError> {
        if let Some(legacy) = self.legacy_tables()? {
            return self.host.netns.run(|| legacy.set_policy(policy))?;
        }
        let family = self.family();
        let set = iptables::set_policy(&mut self.host.nft, family, policy);
        set.map_err(NetError::netlink(
            "change the policy of forwarding in the host's firewall",
        ))
    }

    /// Notes these changes for the next daemon, in place of those noted before.
    fn record(&mut self, changes: &[ForwardingChange]) -> Result<(), NetError> {
        if !self.rules.is_on(self.v4) {
            return Ok(());
        }
        let changes = changes.iter().copied().collect();
        let set = self
            .rules
            .set_forwarding(&mut self.host.nft, self.v4, changes);
        set.map_err(NetError::netlink("save the previous forwarding setting"))
    }

    /// Turns forwarding off again, and sets its policy to what it was, if this daemon or one before it
    /// changed them. Bridges of other programs, which may have found forwarding on, keep both.
    pub fn restore(&mut self) -> Result<(), NetError> {
        if !self.rules.has_changed(self.v4, ForwardingChange::TurnedOn) {
            return Ok(());
        }
        let was_open = self.rules.has_changed(self.v4, ForwardingChange::WasOpen);
        let links = self.host.route.links();
        let links = links.map_err(NetError::netlink("list interfaces"))?;
        // This daemon's own are gone by then.
        if let Some(bridge) = links.iter().find(|link| link.kind == "bridge") {
            tracing::info!(interface = %bridge.name, "forwarding stays on for networks of another program");
            return Ok(());
        }
        let switch = self.switch();
        self.host.netns.run(|| sysctl(switch, "0"))??;
        if was_open {
            self.set_policy(Policy::Accept)?;
        }
        self.record(&[])
    }
}

/// A host that forwards ignores routers' advertisements unless it is configured not to, and would lose its own default
/// route when the last one expires.
fn keep_accepting_router_advertisements() {
    let interfaces = std::fs::read_dir("/proc/sys/net/ipv6/conf");
    for interface in interfaces.into_iter().flatten().flatten() {
        let switch = interface.path().join("accept_ra");
        let accepts = std::fs::read_to_string(&switch).is_ok_and(|text| text.trim() == "1");
        let name = interface.file_name();
        let is_template = name == "all" || name == "default";
        if accepts
            && !is_template
            && let Err(error) = std::fs::write(&switch, "2")
        {
            tracing::warn!(%error, interface = ?name, "an interface now ignores IPv6 router advertisements: the host may lose its default route");
        }
    }
}
