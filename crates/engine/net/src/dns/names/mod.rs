//! The names of one network. Pure.

use std::collections::BTreeMap;
use std::net::IpAddr;

use skep_objects::swarmkit::endpoint_spec::ResolutionMode;

use crate::endpoint_table::{NetworkTable, parse_ips};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum NameOwner {
    /// On this host.
    Endpoint(String),
    Service(String),
    /// On any node.
    Task(String),
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct OwnedNames {
    /// Names in lower case with their addresses. A name may exist without an address.
    names: Vec<(String, Vec<IpAddr>)>,
    reverse: Vec<(IpAddr, String)>,
}

/// What a name leads to: each address with the number of owners that have it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct NameTargets {
    owners: usize,
    addresses: BTreeMap<IpAddr, usize>,
}

/// The forward and reverse records of one network. The cost of a change is proportional to its owner's names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct NetworkNames {
    /// The network's own name: `<container>.<network>` is found too.
    network: String,
    names_by_owner: BTreeMap<NameOwner, OwnedNames>,
    forward: BTreeMap<String, NameTargets>,
    reverse: BTreeMap<IpAddr, BTreeMap<NameOwner, String>>,
}

impl NetworkNames {
    /// No names yet.
    pub fn new(network: &str) -> Self {
        Self {
            network: network.to_lowercase(),
            ..Self::default()
        }
    }

    /// The same network without names.
    pub fn emptied(&self) -> Self {
        Self::new(&self.network)
    }

    /// Sets an endpoint's names; the first of them is what its address is called.
    pub fn set_endpoint(&mut self, id: &str, names: &[String], addresses: &[IpAddr]) {
        let owned = self.of_container(names, addresses);
        self.set(NameOwner::Endpoint(id.to_owned()), owned);
    }

    fn of_container(&self, names: &[String], addresses: &[IpAddr]) -> OwnedNames {
        let mut owned = OwnedNames::default();
        for name in names {
            owned.add(name, addresses);
        }
        if let Some(first) = names.first() {
            let full = format!("{first}.{}", self.network);
            owned.reverse = addresses.iter().map(|ip| (*ip, full.clone())).collect();
        }
        owned
    }

    pub fn remove_endpoint(&mut self, id: &str) {
        self.remove(&NameOwner::Endpoint(id.to_owned()));
    }

    /// Brings a service's own names to what the table has.
    pub fn sync_service(&mut self, table: &NetworkTable, id: &str) {
        let owner = NameOwner::Service(id.to_owned());
        let Some(service) = table.service(id) else {
            return self.remove(&owner);
        };
        let vips: Vec<IpAddr> = parse_ips(&service.virtual_ips).collect();
        let mut owned = OwnedNames::default();
        // The name of a service without tasks is known, so it is not forwarded to other servers.
        owned.add(&service.name, &vips);
        owned.add(&format!("tasks.{}", service.name), &[]);
        let full = format!("{}.{}", service.name, self.network);
        owned.reverse = vips.into_iter().map(|vip| (vip, full.clone())).collect();
        self.set(owner, owned);
    }

    /// Brings a task's names to what the table has.
    pub fn sync_task(&mut self, table: &NetworkTable, id: &str) {
        let owner = NameOwner::Task(id.to_owned());
        let Some(task) = table.task(id) else {
            return self.remove(&owner);
        };
        let own: Vec<IpAddr> = parse_ips(&task.addresses).collect();
        let mut owned = self.of_container(std::slice::from_ref(&task.name), &own);
        let serving: &[IpAddr] = if task.in_rotation { &own } else { &[] };
        let Some(service) = table.service(&task.service_id) else {
            // A container outside services. A service's aliases are the service's.
            if task.service_id.is_empty() {
                task.aliases.iter().for_each(|alias| owned.add(alias, &own));
            }
            return self.set(owner, owned);
        };
        let vips: Vec<IpAddr> = parse_ips(&service.virtual_ips).collect();
        let round_robin = service.mode == ResolutionMode::Dnsrr as i32 || vips.is_empty();
        for name in task.aliases.iter().chain([&service.name]) {
            owned.add(&format!("tasks.{name}"), serving);
            owned.add(name, if round_robin { serving } else { &vips });
        }
        self.set(owner, owned);
    }

    fn set(&mut self, owner: NameOwner, owned: OwnedNames) {
        if self.names_by_owner.get(&owner) == Some(&owned) {
            return;
        }
        self.remove(&owner);
        for (name, addresses) in &owned.names {
            let entry = self.forward.entry(name.clone()).or_default();
            entry.owners += 1;
            for ip in addresses {
                *entry.addresses.entry(*ip).or_default() += 1;
            }
        }
        for (ip, name) in &owned.reverse {
            let called = self.reverse.entry(*ip).or_default();
            called.insert(owner.clone(), name.clone());
        }
        self.names_by_owner.insert(owner, owned);
    }

    fn remove(&mut self, owner: &NameOwner) {
        let Some(owned) = self.names_by_owner.remove(owner) else {
            return;
        };
        for (name, addresses) in owned.names {
            let Some(entry) = self.forward.get_mut(&name) else {
                continue;
            };
            entry.owners -= 1;
            for ip in addresses {
                if let Some(count) = entry.addresses.get_mut(&ip) {
                    *count -= 1;
                    if *count == 0 {
                        entry.addresses.remove(&ip);
                    }
                }
            }
            if entry.owners == 0 {
                self.forward.remove(&name);
            }
        }
        for (ip, _) in owned.reverse {
            if let Some(called) = self.reverse.get_mut(&ip) {
                called.remove(owner);
                if called.is_empty() {
                    self.reverse.remove(&ip);
                }
            }
        }
    }

    /// The addresses of a lower-case name; `None` if it is not one of this network's.
    pub fn resolve(&self, name: &str) -> Option<Vec<IpAddr>> {
        let qualified = || name.strip_suffix(&self.network)?.strip_suffix('.');
        let entry = self.forward.get(name);
        let entry = entry.or_else(|| self.forward.get(qualified()?))?;
        Some(entry.addresses.keys().copied().collect())
    }

    /// What an address is called: by an endpoint here first.
    pub fn reverse(&self, ip: IpAddr) -> Option<&str> {
        let (_, name) = self.reverse.get(&ip)?.first_key_value()?;
        Some(name)
    }
}

impl OwnedNames {
    fn add(&mut self, name: &str, addresses: &[IpAddr]) {
        if !name.is_empty() {
            self.names.push((name.to_lowercase(), addresses.to_vec()));
        }
    }
}

#[cfg(test)]
mod tests;
