//! The routing table: routes from the managers, tasks from the endpoint tables.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use skep_middleware::table::Table;
use skep_objects::skep_v1::{
    EndpointsMessage, FrontBackend, FrontSites, NetworkEndpoints, TaskEndpoint,
};

use super::listeners::RoutedPort;
use super::process::Update;

#[derive(Debug, Default)]
pub(super) struct Tables {
    /// The network of the routing mesh, on which every node reaches every task.
    mesh: String,
    table: Table,
    backends: BTreeMap<String, FrontBackend>,
    /// Services that have routes. Others are ignored.
    services: BTreeSet<String>,
    tasks: BTreeMap<String, TaskEndpoint>,
    /// The addresses of this node's containers outside services.
    containers: BTreeMap<String, BTreeSet<IpAddr>>,
    changed: Changed,
}

#[derive(Debug, Default)]
struct Changed {
    table: bool,
    /// Services of which tasks have changed.
    tasks: BTreeSet<String>,
}

impl Tables {
    /// Applies the routes that the managers have read from services' labels. Returns the network of which the whole
    /// table is needed, because a service whose tasks were reported long ago has got a route.
    pub fn set_sites(&mut self, sites: FrontSites) -> Result<Option<String>, serde_json::Error> {
        self.table = serde_json::from_str(&sites.table)?;
        self.backends = sites.backends.into_iter().collect();
        self.changed.table = true;
        let services = self.backends.values().flat_map(|it| &it.service_ids);
        let services: BTreeSet<String> = services.cloned().collect();
        let has_new = self.mesh != sites.network_id || !services.is_subset(&self.services);
        self.mesh = sites.network_id;
        self.services = services;
        let services = &self.services;
        self.tasks
            .retain(|_, task| services.contains(&task.service_id));
        Ok(has_new.then(|| self.mesh.clone()))
    }

    pub fn set_containers(&mut self, containers: BTreeMap<String, BTreeSet<IpAddr>>) {
        let changed = self
            .containers
            .keys()
            .chain(containers.keys())
            .filter(|id| self.containers.get(*id) != containers.get(*id));
        self.changed.tasks.extend(changed.cloned());
        self.containers = containers;
    }

    /// Applies a message of the endpoint tables.
    pub fn merge(&mut self, message: &EndpointsMessage) {
        let mut networks = message.networks.iter();
        match networks.find(|network| network.network_id == self.mesh) {
            Some(network) if network.gone || network.complete => self.load(network),
            Some(network) => self.change(network),
            None if message.complete => self.forget(),
            None => {}
        }
    }

    /// Applies the mesh's whole table.
    pub fn load(&mut self, network: &NetworkEndpoints) {
        self.forget();
        self.change(network);
    }

    fn forget(&mut self) {
        let tasks = std::mem::take(&mut self.tasks).into_values();
        self.changed.tasks.extend(tasks.map(|task| task.service_id));
    }

    fn change(&mut self, network: &NetworkEndpoints) {
        for task in &network.set_tasks {
            if self.services.contains(&task.service_id) {
                self.changed.tasks.insert(task.service_id.clone());
                self.tasks.insert(task.task_id.clone(), task.clone());
            }
        }
        for id in &network.removed_tasks {
            if let Some(task) = self.tasks.remove(id) {
                self.changed.tasks.insert(task.service_id);
            }
        }
    }

    /// The updates for the proxy process since the last call.
    pub fn take_updates(&mut self) -> Vec<Update> {
        let changed = std::mem::take(&mut self.changed);
        if changed.table {
            let mut table = self.table.clone();
            for (name, service) in &mut table.services {
                let backend = self.backends.get(name);
                service.tasks = backend.map(|it| self.tasks_of(it)).unwrap_or_default();
                service.ids = backend.map(|it| it.service_ids.clone()).unwrap_or_default();
            }
            return vec![Update::Table(Box::new(table))];
        }
        let is_changed = |backend: &FrontBackend| {
            let mut services = backend.service_ids.iter();
            services.any(|id| changed.tasks.contains(id))
        };
        let backends = self.backends.iter();
        let backends = backends.filter(|(_, backend)| is_changed(backend));
        let updates = backends.map(|(name, backend)| Update::Tasks {
            service: name.clone(),
            tasks: self.tasks_of(backend),
        });
        updates.collect()
    }

    /// Whether there is a backend of this name.
    pub fn has_backend(&self, name: &str) -> bool {
        self.backends.contains_key(name)
    }

    /// The tasks of a backend, with the port that it uses.
    pub fn ports_of(&self, backend: &str) -> BTreeSet<RoutedPort> {
        let tasks = self
            .backends
            .get(backend)
            .into_iter()
            .flat_map(|it| self.routed(it));
        let ports = tasks.map(|(task, port)| RoutedPort {
            task_id: task.task_id.clone(),
            task_name: task.name.clone(),
            port,
        });
        ports.collect()
    }

    fn tasks_of(&self, backend: &FrontBackend) -> BTreeSet<SocketAddr> {
        let addresses = self.routed(backend).filter_map(|(task, port)| {
            let address: IpAddr = task.addresses.first()?.parse().ok()?;
            Some(SocketAddr::new(address, port))
        });
        let containers = backend
            .service_ids
            .iter()
            .filter_map(|id| self.containers.get(id))
            .flatten();
        addresses
            .chain(
                containers
                    .filter_map(|it| Some(SocketAddr::new(*it, u16::try_from(backend.port).ok()?))),
            )
            .collect()
    }

    fn routed(&self, backend: &FrontBackend) -> impl Iterator<Item = (&TaskEndpoint, u16)> {
        let is_meant = |task: &&TaskEndpoint| {
            task.in_rotation && backend.service_ids.contains(&task.service_id)
        };
        self.tasks.values().filter(is_meant).filter_map(|task| {
            let ports = [backend.port, task.exposed_port, backend.published_port];
            let port = ports.into_iter().find(|port| *port != 0)?;
            Some((task, u16::try_from(port).ok()?))
        })
    }
}

#[cfg(test)]
mod tests;
