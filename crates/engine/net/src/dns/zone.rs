//! What one container may look up: the names of the networks it is on, and nothing else.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::RwLock;

use super::DnsSpec;
use super::answer::Lookup;
use super::names::NetworkNames;

/// The names of all networks of this host.
#[derive(Debug, Default)]
pub(crate) struct Directory {
    networks: RwLock<BTreeMap<String, NetworkNames>>,
}

impl Directory {
    /// Adds a network without names, if it is not known yet. Returns whether it was not.
    pub fn add(&self, network_id: &str, name: &str) -> bool {
        let mut networks = self.networks.write();
        let is_new = !networks.contains_key(network_id);
        if is_new {
            networks.insert(network_id.to_owned(), NetworkNames::new(name));
        }
        is_new
    }

    pub fn remove(&self, network_id: &str) {
        self.networks.write().remove(network_id);
    }

    /// Replaces the names of a network, if it is known. Lookups have the old ones meanwhile.
    pub fn rebuild(&self, network_id: &str, fill: impl FnOnce(&mut NetworkNames)) {
        let known = self.networks.read();
        let empty = known.get(network_id).map(NetworkNames::emptied);
        drop(known);
        if let Some(mut names) = empty {
            fill(&mut names);
            self.networks.write().insert(network_id.to_owned(), names);
        }
    }

    /// Changes the names of a network, if it is known.
    pub fn change(&self, network_id: &str, change: impl FnOnce(&mut NetworkNames)) {
        let mut networks = self.networks.write();
        if let Some(names) = networks.get_mut(network_id) {
            change(names);
        }
    }

    fn find<T>(&self, networks: &[String], f: impl Fn(&NetworkNames) -> Option<T>) -> Option<T> {
        let known = self.networks.read();
        networks.iter().find_map(|id| f(known.get(id)?))
    }
}

/// What a container sees of the directory, as of now.
#[derive(Debug)]
pub(crate) struct Zone {
    directory: Arc<Directory>,
    view: RwLock<Arc<View>>,
}

/// A container's settings and networks.
#[derive(Debug, Default)]
pub(crate) struct View {
    pub spec: DnsSpec,
    /// In the order in which they were attached: the first that knows a name decides.
    pub networks: Vec<String>,
}

impl Zone {
    pub fn new(directory: Arc<Directory>, view: View) -> Zone {
        Zone {
            directory,
            view: RwLock::new(Arc::new(view)),
        }
    }

    pub fn view(&self) -> Arc<View> {
        self.view.read().clone()
    }

    pub fn set_view(&self, view: View) {
        *self.view.write() = Arc::new(view);
    }

    fn find<T>(&self, f: impl Fn(&NetworkNames) -> Option<T>) -> Option<T> {
        self.directory.find(&self.view().networks, f)
    }

    /// What the container's own stack has under a name on any of its networks, or else anything by that name.
    fn addresses(&self, spec: &DnsSpec, name: &str) -> Option<Vec<IpAddr>> {
        let with_peers = |names: &NetworkNames, mut addresses: Vec<IpAddr>| {
            addresses.extend(names.starting_tasks(&spec.service_id, name));
            names
                .own_while_starting(&spec.task_id, &spec.stack, name)
                .or(Some(addresses))
        };
        self.find(|names| with_peers(names, names.resolve_in_stack(&spec.stack, name)?))
            .or_else(|| self.find(|names| with_peers(names, names.resolve(name)?)))
    }
}

impl Lookup for Zone {
    fn resolve(&self, name: &str) -> Option<Vec<IpAddr>> {
        let view = self.view();
        let mut links = view.spec.links.iter().filter(|link| link.0 == name);
        links
            .find_map(|(_, target)| self.find(|names| names.resolve(target)))
            .or_else(|| self.addresses(&view.spec, name))
    }

    fn reverse(&self, ip: IpAddr) -> Option<String> {
        self.find(|names| names.reverse(ip).map(str::to_owned))
    }
}
