//! Publishes ports of containers and opens those that are reached without translation.

use std::collections::BTreeSet;
use std::net::IpAddr;

use skep_netlink::Protocol;
use skep_netlink::conntrack::Flow;
use skep_netlink::nft::{Element, ExistingElement, Transaction};

use super::LocalNetworks;
use crate::endpoint::{AttachedEndpoint, EndpointSpec};
use crate::error::NetError;
use crate::firewall::{LINKED, OPEN, PUBLISH, PUBLISH_ANY, TRUSTED};
use crate::host_namespace::HostNamespace;
use crate::interface_names::peer_name;
use crate::publish::{
    OpenPort, PortMapping, PublishedPort, Reach, change_open_ports, change_published,
};

impl LocalNetworks {
    /// Publishes ports of `owner` (a container id): all of them or none. Returns the ports chosen, IPv4 first.
    /// They replace what `owner` had published before.
    pub fn publish(
        &mut self,
        host: &mut HostNamespace,
        owner: &str,
        mappings: &[PortMapping],
    ) -> Result<Vec<PublishedPort>, NetError> {
        self.unpublish(host, owner)?;
        let ports = host.netns.run(|| self.ports.reserve(owner, mappings))??;
        let installed = self.install(host, &ports);
        let served = installed.and_then(|()| self.ports.serve(owner, &self.relays));
        served.inspect_err(|_| {
            // The first failure is the one to report.
            let _ = self.unpublish(host, owner);
        })?;
        Ok(ports)
    }

    /// Withdraws all that `owner` has published, and closes its open ports.
    pub fn unpublish(&mut self, host: &mut HostNamespace, owner: &str) -> Result<(), NetError> {
        self.close_ports(host, owner)?;
        let ports = self.ports.remove(owner);
        if ports.is_empty() {
            return Ok(());
        }
        let mut tx = Transaction::new();
        for v4 in [true, false] {
            let translated = self.ports.translated(&ports, v4);
            change_published(&mut tx, self.rules.table(v4), &translated, false);
        }
        self.commit(host, tx, "withdraw published ports")?;
        delete_udp_flows(host, &ports);
        Ok(())
    }

    fn install(
        &mut self,
        host: &mut HostNamespace,
        ports: &[PublishedPort],
    ) -> Result<(), NetError> {
        let mut tx = Transaction::new();
        for v4 in [true, false] {
            let translated = self.ports.translated(ports, v4);
            if !translated.is_empty() {
                if !self.ports_are_known {
                    self.remove_leftovers(host, &mut tx, ports, v4)?;
                }
                change_published(&mut tx, self.rules.table(v4), &translated, true);
            }
        }
        self.commit(host, tx, "publish ports")?;
        delete_udp_flows(host, ports);
        Ok(())
    }

    /// Removes elements of an earlier run for the same ports. They may lead elsewhere, which the kernel would
    /// refuse to change in place.
    fn remove_leftovers(
        &self,
        host: &mut HostNamespace,
        tx: &mut Transaction,
        ports: &[PublishedPort],
        v4: bool,
    ) -> Result<(), NetError> {
        let table = self.rules.table(v4);
        let keys: Vec<_> = ports.iter().map(PublishedPort::key).collect();
        for map in [PUBLISH, PUBLISH_ANY] {
            let old = match host.nft.elements(table, map) {
                Err(error) if error.missing() => continue,
                old => old.map_err(NetError::netlink("read published ports"))?,
            };
            for element in old {
                let key = (map, element.key);
                if keys.contains(&key) {
                    tx.delete_elements(table, map, &[Element::key(key.1)]);
                }
            }
        }
        Ok(())
    }

    /// Lets these ports of `owner` (a container id) be reached, in place of those before.
    pub fn open_ports(
        &mut self,
        host: &mut HostNamespace,
        owner: &str,
        ports: &[OpenPort],
    ) -> Result<(), NetError> {
        self.close_ports(host, owner)?;
        if ports.is_empty() {
            return Ok(());
        }
        // Known before it is written: where the tables are gone they are written whole.
        self.open_ports.insert(owner.to_owned(), ports.to_vec());
        self.change_open(host, ports, true).inspect_err(|_| {
            self.open_ports.remove(owner);
        })
    }

    fn close_ports(&mut self, host: &mut HostNamespace, owner: &str) -> Result<(), NetError> {
        match self.open_ports.remove(owner) {
            Some(ports) => self.change_open(host, &ports, false),
            None => Ok(()),
        }
    }

    /// Closes what links opened from and to the addresses of an endpoint that is removed: another container may
    /// get them next.
    pub fn close_links(
        &mut self,
        host: &mut HostNamespace,
        endpoint: &AttachedEndpoint,
    ) -> Result<(), NetError> {
        let addresses = &endpoint.spec.addresses;
        let is_removed = |ip: IpAddr| addresses.iter().any(|cidr| cidr.addr == ip);
        let is_closed = |port: &OpenPort| match port.to {
            Reach::Linked(from) => is_removed(from) || is_removed(port.container_ip),
            Reach::Anybody | Reach::Trusted => false,
        };
        let mut closed = Vec::new();
        for ports in self.open_ports.values_mut() {
            closed.extend(ports.iter().filter(|port| is_closed(port)).cloned());
            ports.retain(|port| !is_closed(port));
        }
        self.open_ports.retain(|_, ports| !ports.is_empty());
        self.change_open(host, &closed, false)
    }

    fn change_open(
        &mut self,
        host: &mut HostNamespace,
        ports: &[OpenPort],
        add: bool,
    ) -> Result<(), NetError> {
        if ports.is_empty() {
            return Ok(());
        }
        let mut tx = Transaction::new();
        for v4 in [true, false] {
            if self.rules.is_on(v4) {
                change_open_ports(&mut tx, (self.rules.table(v4), v4), ports.iter(), add);
            }
        }
        self.commit(host, tx, "open ports of a container")
    }

    /// Removes the ports of an earlier run that have not been published or opened since.
    pub fn sweep_ports(&mut self, host: &mut HostNamespace) -> Result<(), NetError> {
        self.remove_unknown_ports(host, |_| true)?;
        self.ports_are_known = true;
        Ok(())
    }

    /// Removes the ports of an earlier run that lead to the addresses of a new endpoint. Their container ended while
    /// the daemon was down, and until the sweep its clients would reach the new container.
    pub fn reclaim_addresses(
        &mut self,
        host: &mut HostNamespace,
        spec: &EndpointSpec,
    ) -> Result<(), NetError> {
        if self.ports_are_known || !self.bridges.contains_key(&spec.network_id) {
            return Ok(());
        }
        let peer = host
            .route
            .link(&peer_name(&host.instance, &spec.endpoint_id));
        if peer
            .map_err(NetError::netlink("look for an interface"))?
            .is_some()
        {
            return Ok(());
        }
        for ip in spec.addresses.iter().map(|cidr| cidr.addr) {
            if self.remove_unknown_ports(host, |it| it.key.has_ip(ip) || it.value.has_ip(ip))? {
                host.delete_connections(
                    ip.is_ipv4(),
                    Box::new(move |flow| flow.reply_source == ip),
                );
            }
        }
        Ok(())
    }

    /// Removes the selected ports unless this run has published or opened them. Returns whether there were any.
    fn remove_unknown_ports(
        &mut self,
        host: &mut HostNamespace,
        is_selected: impl Fn(&ExistingElement) -> bool,
    ) -> Result<bool, NetError> {
        let mut has_found = false;
        let failed = || NetError::netlink("sweep published ports");
        let mut tx = Transaction::new();
        for v4 in [true, false] {
            let published = self.ports.translated(self.ports.published(), v4);
            let mut wanted: BTreeSet<_> = published.iter().map(|port| port.key()).collect();
            let open = self.open_ports.values().flatten();
            let open = open.filter(|port| port.container_ip.is_ipv4() == v4);
            wanted.extend(open.map(OpenPort::key));
            let table = self.rules.table(v4);
            for map in [PUBLISH, PUBLISH_ANY, OPEN, TRUSTED, LINKED] {
                let found = match host.nft.elements(table, map) {
                    Err(e) if e.missing() => continue,
                    found => found.map_err(failed())?,
                };
                let keys = found
                    .into_iter()
                    .filter(&is_selected)
                    .map(|element| (map, element.key));
                let stale = keys.filter(|key| !wanted.contains(key));
                let stale: Vec<Element> = stale.map(|(_, key)| Element::key(key)).collect();
                has_found |= !stale.is_empty();
                tx.delete_elements(table, map, &stale);
            }
        }
        self.commit(host, tx, "sweep published ports")?;
        Ok(has_found)
    }
}

/// A UDP flow keeps its translation, or its lack of one, until it is deleted.
pub(super) fn delete_udp_flows(host: &mut HostNamespace, ports: &[PublishedPort]) {
    const UDP: Protocol = Protocol::Udp;
    for v4 in [true, false] {
        let ports = ports.iter().filter(|port| port.protocol == UDP);
        let ports = ports.filter(|port| port.host_ip.is_ipv4() == v4);
        let numbers: Vec<u16> = ports.map(|port| port.host_port).collect();
        if numbers.is_empty() {
            continue;
        }
        let is_stale = move |flow: &Flow| {
            flow.protocol == UDP.number() && numbers.contains(&flow.destination_port)
        };
        host.delete_connections(v4, Box::new(is_stale));
    }
}
