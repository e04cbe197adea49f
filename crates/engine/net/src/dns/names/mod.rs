//! The names of one network. Pure.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;

use skep_objects::swarmkit::endpoint_spec::ResolutionMode;

use crate::endpoint_table::{NetworkTable, parse_ips};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum NameOwner {
    /// On this host.
    Endpoint(String),
    Service(String),
    /// On any node.
    Task(String),
}

/// The containers for which a record counts.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Scope {
    Everyone,
    /// The containers of the stack with this name.
    Stack(Box<str>),
    /// The tasks of the service with this id.
    Service(Box<str>),
    /// The task with this id.
    Task(Box<str>),
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Key {
    scope: Scope,
    /// In lower case.
    name: String,
    /// Used only if the scope has no other record of the name.
    is_fallback: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct OwnedNames {
    /// A name may exist without an address.
    names: Vec<(Key, Vec<IpAddr>)>,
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
    names_by_owner: HashMap<NameOwner, OwnedNames>,
    forward: HashMap<Key, NameTargets>,
    reverse: HashMap<IpAddr, BTreeMap<NameOwner, String>>,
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
        let stack = Scope::Stack(service.stack.to_lowercase().into());
        for alias in service.aliases.iter().filter(|_| !service.stack.is_empty()) {
            owned.add_in(&stack, alias, &vips, false);
            owned.add_in(&stack, &format!("tasks.{alias}"), &[], false);
        }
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
        let stack = Scope::Stack(task.stack.to_lowercase().into());
        let peers = Scope::Service(task.service_id.as_str().into());
        let names = || task.aliases.iter().chain([&service.name]);
        for name in names() {
            let tasks = format!("tasks.{name}");
            let addresses = if round_robin { serving } else { &vips };
            owned.add(&tasks, serving);
            owned.add(name, addresses);
            // The service's name in the stack file is found by its prefix.
            let is_alias =
                *name != service.name && format!("{}_{name}", task.stack) != service.name;
            if is_alias && !task.stack.is_empty() {
                owned.add_in(&stack, &tasks, serving, false);
                owned.add_in(&stack, name, addresses, false);
            }
            if task.is_starting {
                owned.add_in(&peers, &tasks, &own, false);
            }
            if task.is_starting && round_robin {
                owned.add_in(&peers, name, &own, false);
            } else if task.is_starting {
                owned.add_in(&Scope::Task(id.into()), name, &own, false);
            }
        }
        // A host name that is also the service's name must not bypass the rotation.
        let is_distinct = !names().any(|name| name.eq_ignore_ascii_case(&task.hostname));
        if is_distinct && (task.in_rotation || task.is_starting) {
            owned.add_in(&Scope::Everyone, &task.hostname, &own, task.is_starting);
            if !task.stack.is_empty() {
                owned.add_in(&stack, &task.hostname, &own, task.is_starting);
            }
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
        self.find(&Scope::Everyone, name)
    }

    /// The same among the services and tasks of one stack. A service is found even while it has no task.
    pub fn resolve_in_stack(&self, stack: &str, name: &str) -> Option<Vec<IpAddr>> {
        if stack.is_empty() {
            return None;
        }
        let service = match name.strip_prefix("tasks.") {
            Some(name) => format!("tasks.{stack}_{name}"),
            None => format!("{stack}_{name}"),
        };
        self.resolve(&service)
            .or_else(|| self.find(&Scope::Stack(stack.into()), name))
    }

    /// The starting tasks of a service, if the name stands for that service's tasks.
    pub fn starting_tasks(&self, service_id: &str, name: &str) -> Vec<IpAddr> {
        self.find(&Scope::Service(service_id.into()), name)
            .unwrap_or_default()
    }

    /// A starting task's own addresses, if the name stands for its service's virtual address and no task serves that.
    /// Otherwise the task keeps reaching the others, whose cluster it may have to join.
    pub fn own_while_starting(
        &self,
        task_id: &str,
        stack: &str,
        name: &str,
    ) -> Option<Vec<IpAddr>> {
        let own = self.find(&Scope::Task(task_id.into()), name)?;
        let tasks = format!("tasks.{name}");
        let serving = self
            .resolve_in_stack(stack, &tasks)
            .or_else(|| self.resolve(&tasks))?;
        serving.is_empty().then_some(own)
    }

    fn find(&self, scope: &Scope, name: &str) -> Option<Vec<IpAddr>> {
        let unqualified = name.strip_suffix(&self.network);
        let names = [Some(name), unqualified.and_then(|it| it.strip_suffix('.'))];
        let mut keys = names.into_iter().flatten().flat_map(|name| {
            [false, true].map(|is_fallback| Key {
                scope: scope.clone(),
                name: name.to_owned(),
                is_fallback,
            })
        });
        let entry = keys.find_map(|key| self.forward.get(&key))?;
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
        self.add_in(&Scope::Everyone, name, addresses, false);
    }

    fn add_in(&mut self, scope: &Scope, name: &str, addresses: &[IpAddr], is_fallback: bool) {
        if !name.is_empty() {
            let key = Key {
                scope: scope.clone(),
                name: name.to_lowercase(),
                is_fallback,
            };
            self.names.push((key, addresses.to_vec()));
        }
    }
}

#[cfg(test)]
mod tests;
