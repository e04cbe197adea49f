//! Keeps the host's tables in sync with bridges and ports, and lets their packets pass other firewalls.

use std::collections::BTreeSet;

use skep_netlink::conntrack::Flow;
use skep_netlink::nft::{Family, Policy, Table, Transaction};

use super::LocalNetworks;
use super::ports::delete_udp_flows;
use crate::bridge::BridgeSpec;
use crate::error::NetError;
use crate::firewall::{
    ForwardChainSpec, ForwardingChange, LegacyTables, Ufw, complement, dropping_chains,
    remove_rules,
};
use crate::host_namespace::HostNamespace;
use crate::publish::{PublishedPort, change_open_ports, change_published};
use crate::warning::Warning;

impl LocalNetworks {
    /// Writes the host's rules for all bridges, and lets their packets pass other programs' firewalls.
    pub fn write_rules(&mut self, host: &mut HostNamespace) -> Result<(), NetError> {
        self.read_ufw();
        let specs: Vec<&BridgeSpec> = self.bridges.values().map(|b| &b.spec).collect();
        match self.rules.write(&mut host.nft, &specs) {
            Err(error) if error.missing() => self.rewrite_tables(host)?,
            other => other.map_err(NetError::netlink("write firewall rules"))?,
        }
        self.pass_other_firewalls(host, true)
    }

    /// Follows what other programs have changed in the host's firewall.
    pub fn follow_other_firewalls(&mut self, host: &mut HostNamespace) -> Result<(), NetError> {
        let written = self.rules.ufw.clone();
        self.read_ufw();
        match self.rules.ufw != written && !self.rules.written().is_empty() {
            // After a failure the next check tries again.
            true => self
                .write_rules(host)
                .inspect_err(|_| self.rules.ufw = written),
            false => self.pass_other_firewalls(host, true),
        }
    }

    fn read_ufw(&mut self) {
        match Ufw::read(&self.etc) {
            Ok(ufw) => self.rules.ufw = ufw,
            Err(error) => {
                tracing::error!(%error, "ufw's rules cannot be read: their changes do not apply to published ports");
            }
        }
    }

    /// Commits a change of the host's tables that is already applied to `self`. If another program removed the
    /// tables, they are rewritten in full, with the change.
    pub(super) fn commit(
        &mut self,
        host: &mut HostNamespace,
        change: Transaction,
        attempt: &'static str,
    ) -> Result<(), NetError> {
        match host.nft.commit(change) {
            Err(error) if error.missing() => self.rewrite_tables(host),
            other => other.map_err(NetError::netlink(attempt)),
        }
    }

    /// Writes the host's tables whole, with the published ports.
    pub fn rewrite_tables(&mut self, host: &mut HostNamespace) -> Result<(), NetError> {
        self.read_ufw();
        let specs: Vec<&BridgeSpec> = self.bridges.values().map(|b| &b.spec).collect();
        let published: Vec<PublishedPort> = self.ports.published().cloned().collect();
        let (ports, open_ports) = (&self.ports, &self.open_ports);
        let fill = |tx: &mut Transaction, table: &Table, v4: bool| {
            change_published(tx, table, &ports.translated(&published, v4), true);
            change_open_ports(tx, (table, v4), open_ports.values().flatten(), true);
        };
        let written = self.rules.rewrite(&mut host.nft, &specs, fill);
        written.map_err(NetError::netlink("write firewall rules"))?;
        self.ports_are_known = true;
        delete_udp_flows(host, &published);
        self.delete_unmasqueraded_flows(host);
        Ok(())
    }

    /// Deletes tracked connections that containers opened while masquerading was missing. They get no
    /// answers and would not recover by themselves.
    fn delete_unmasqueraded_flows(&self, host: &mut HostNamespace) {
        for v4 in [true, false] {
            let hidden = self.bridges.values().filter(|b| b.spec.masquerade);
            let subnets = hidden.flat_map(|b| &b.spec.subnets);
            let subnets = subnets.map(|s| s.gateway.network());
            let subnets: Vec<_> = subnets.filter(|s| s.is_ipv4() == v4).collect();
            if subnets.is_empty() {
                continue;
            }
            let is_stale = move |flow: &Flow| {
                let within = |ip| subnets.iter().any(|s| s.contains(ip));
                let is_untranslated = flow.reply_destination == flow.source;
                is_untranslated
                    && !flow.answered
                    && within(flow.source)
                    && !within(flow.destination)
            };
            host.delete_connections(v4, Box::new(is_stale));
        }
    }

    /// Has other programs' firewalls let containers' packets pass. `user_chain` makes `DOCKER-USER` where it is
    /// missing.
    pub fn pass_other_firewalls(
        &mut self,
        host: &mut HostNamespace,
        user_chain: bool,
    ) -> Result<(), NetError> {
        let names = self.container_interfaces();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let owner = &self.rules.table(true).name;
        let failed = || NetError::netlink("add rules to the host's firewall");
        for (family, v4) in [(Family::Ip, true), (Family::Ip6, false)] {
            if !self.rules.is_on(v4) {
                continue;
            }
            let is_closed = self.rules.has_changed(v4, ForwardingChange::Closed);
            let wanted = ForwardChainSpec {
                owner,
                interfaces: &names,
                policy: if is_closed {
                    Policy::Drop
                } else {
                    Policy::Accept
                },
                user_chain,
            };
            match host.netns.run(|| LegacyTables::find(v4))? {
                Some(legacy) => host.netns.run(|| legacy.complement(&wanted))??,
                None => complement(&mut host.nft, family, &wanted).map_err(failed())?,
            }
        }
        let chains = dropping_chains(&mut host.nft, owner, &names).map_err(failed())?;
        self.warn_of(chains);
        Ok(())
    }

    /// Logs which chains cut the containers off.
    fn warn_of(&mut self, chains: BTreeSet<String>) {
        let warnings = chains
            .into_iter()
            .map(|chain| Warning::ForwardDropped { chain });
        let warnings: BTreeSet<Warning> = warnings.collect();
        for warning in warnings.difference(&self.warnings) {
            tracing::warn!(reason = %warning, "another program's firewall blocks containers' packets");
        }
        self.warnings = warnings;
    }

    /// Removes this daemon's rules from the host's own firewall.
    pub(super) fn leave_firewall(
        &self,
        host: &mut HostNamespace,
        v4: bool,
    ) -> Result<(), NetError> {
        let family = if v4 { Family::Ip } else { Family::Ip6 };
        let owner = &self.rules.table(true).name;
        let removed = remove_rules(&mut host.nft, family, owner);
        let remove_legacy =
            || LegacyTables::find(v4).map_or(Ok(()), |legacy| legacy.remove_rules(owner));
        NetError::collect([
            removed.map_err(NetError::netlink("remove firewall tables")),
            host.netns.run(remove_legacy)?,
        ])
    }
}
