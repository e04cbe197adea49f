//! IPsec between this node and dockerd nodes, which carries encrypted networks as dockerd does it. skep nodes among
//! themselves use WireGuard ([`wireguard`](super::wireguard)).
//!
//! ```text
//! container -> bridge -> vxlan      | marked -> policy -> ESP -> dockerd node
//! the network's namespace           | the host's
//! ```
//! The rules are there before the VXLAN device and until after it, and drop what would leave or has come as it is.

mod guard;
mod plan;

use std::collections::BTreeSet;
use std::net::IpAddr;

use skep_netlink::nft::{Table, Transaction};
use skep_netlink::xfrm::XfrmSocket;

use self::guard::Guarded;
pub use self::plan::IpsecKey;
use self::plan::Plan;
use super::SwarmSpec;
use crate::error::NetError;
use crate::host_namespace::HostNamespace;

/// The request id of this program's IPsec entries, `skep`. A dockerd on the same host uses another.
const REQUEST_ID: u32 = 0x736b_6570;

/// The nodes on encrypted networks that need IPsec, and these networks' VXLAN numbers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct IpsecNeed {
    pub nodes: BTreeSet<IpAddr>,
    pub vnis: BTreeSet<u32>,
    /// Whether that is all. After a restart of the daemon there may be devices of networks that it does not know yet.
    pub is_all: bool,
}

/// What this node has of it in the kernel.
#[derive(Debug)]
pub(crate) struct Ipsec {
    xfrm: XfrmSocket,
    plan: Plan,
    guarded: Option<Guarded>,
}

impl Ipsec {
    /// None where the kernel has no ESP.
    pub fn open(host: &HostNamespace) -> Result<Option<Ipsec>, NetError> {
        let opened = host.netns.run(|| XfrmSocket::open(REQUEST_ID))?;
        let opened = opened.map_err(NetError::netlink("ask for IPsec"))?;
        Ok(opened.map(|xfrm| Ipsec {
            xfrm,
            plan: Plan::default(),
            guarded: None,
        }))
    }

    /// Syncs the kernel with what is needed. Rules come first, so that only encrypted traffic passes.
    pub fn apply(
        &mut self,
        host: &mut HostNamespace,
        swarm: &SwarmSpec,
        keys: &BTreeSet<IpsecKey>,
        need: &IpsecNeed,
    ) -> Result<(), NetError> {
        let guarded = Guarded {
            is_ipv4: swarm.data_path_addr.is_ipv4(),
            port: swarm.data_path_port,
            vnis: need.vnis.clone(),
            is_all: need.is_all,
        };
        if self.guarded.as_ref() != Some(&guarded) {
            self.write_rules(host, guarded)?;
        }
        let port = swarm.data_path_port;
        self.follow(Plan::new(swarm.data_path_addr, port, keys, &need.nodes))
    }

    fn write_rules(&mut self, host: &mut HostNamespace, guarded: Guarded) -> Result<(), NetError> {
        let mut tx = Transaction::new();
        guard::write(&mut tx, &host.instance, &guarded, self.guarded.as_ref());
        let written = host.nft.commit(tx);
        written.map_err(NetError::netlink("write the rules of encrypted networks"))?;
        self.guarded = Some(guarded);
        Ok(())
    }

    /// The table that this run of the daemon has written.
    pub fn written_table(&self, host: &HostNamespace) -> Option<Table> {
        let guarded = self.guarded.as_ref();
        guarded.map(|guarded| guarded.table(&host.instance))
    }

    /// Writes the rules again, which another program has removed.
    pub fn restore_rules(&mut self, host: &mut HostNamespace) -> Result<(), NetError> {
        match self.guarded.take() {
            Some(guarded) => self.write_rules(host, guarded),
            None => Ok(()),
        }
    }

    /// Adds a new state before a policy refers to it, and keeps an old one until no policy does.
    fn follow(&mut self, wanted: Plan) -> Result<(), NetError> {
        let failed = || NetError::netlink("set IPsec towards dockerd nodes");
        let known = std::mem::take(&mut self.plan);
        for state in wanted.states.difference(&known.states) {
            self.xfrm.set_state(state).map_err(failed())?;
        }
        for policy in wanted.policies.difference(&known.policies) {
            self.xfrm.set_policy(policy).map_err(failed())?;
        }
        let kept: BTreeSet<IpAddr> = wanted.policies.iter().map(|it| it.destination).collect();
        for policy in known
            .policies
            .iter()
            .filter(|it| !kept.contains(&it.destination))
        {
            self.xfrm.remove_policy(policy).map_err(failed())?;
        }
        for state in known.states.difference(&wanted.states) {
            self.xfrm.remove_state(state).map_err(failed())?;
        }
        self.plan = wanted;
        Ok(())
    }

    /// Whether an earlier run left anything. Its rules were added first and removed last.
    pub fn has_left(host: &mut HostNamespace) -> Result<bool, NetError> {
        for table in guard::tables(&host.instance) {
            let found = host.nft.tables(table.family);
            if found
                .map_err(NetError::netlink(
                    "look for the rules of encrypted networks",
                ))?
                .contains(&table.name)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether this run has anything in the kernel.
    pub fn is_applied(&self) -> bool {
        self.guarded.is_some()
    }

    /// Removes all of it, and what an earlier run left.
    pub fn clear(&mut self, host: &mut HostNamespace) -> Result<(), NetError> {
        let removed = self.xfrm.remove_all();
        (self.plan, self.guarded) = (Plan::default(), None);
        let mut tx = Transaction::new();
        for table in guard::tables(&host.instance) {
            tx.remove_table(&table);
        }
        NetError::collect([
            removed.map_err(NetError::netlink("remove IPsec")),
            host.nft
                .commit(tx)
                .map_err(NetError::netlink("remove the rules of encrypted networks")),
        ])
    }
}
