//! Implements `--link`: gives a container names and environment variables of the containers it is
//! linked to.
//!
//! The default bridge has no name server. There a link means a container, whatever it is called later: its
//! names are written to `/etc/hosts`, and updated when it restarts. On other networks a link is only a
//! name for another name, which the container's own name server resolves when it is asked.

mod hosts;
mod names;
mod variables;

use std::net::IpAddr;
use std::sync::Arc;

use skep_net::{OpenPort, Protocol, Reach};

use crate::container::Container;
use crate::container::files::etc_files;
use crate::container::networking::{Networking, gateway_networks, ports};
use crate::container::spec::oci::shared;
use crate::error::{EngineError, Result};
use crate::record::{Record, RunState};

/// A running container that another on the default bridge is linked to.
#[derive(Debug, Clone)]
pub(in crate::container) struct Link {
    pub alias: String,
    pub ip: IpAddr,
    pub name: String,
    pub hostname: String,
    env: Vec<String>,
    /// Exposed ports with their protocols.
    ports: Vec<(u16, Protocol)>,
}

/// The owner id for the ports that a container's links open.
pub(in crate::container) fn links_of(id: &str) -> String {
    format!("{id}/links")
}

impl Link {
    /// The names of its line in `/etc/hosts`.
    pub(in crate::container) fn names(&self) -> String {
        format!("{} {} {}", self.alias, self.hostname, self.name)
    }
}

/// `name:alias`; an alias may come as the path `/web/db`.
fn parts(text: &str) -> (&str, &str) {
    let (name, alias) = text.split_once(':').unwrap_or((text, text));
    let last = alias.rsplit('/').next().unwrap_or(alias);
    (name.trim_start_matches('/'), last)
}

/// Whether links of a container with this network mode mean containers, and not names.
fn means_containers(network_mode: &str) -> bool {
    matches!(network_mode, "bridge" | "default" | "")
}

impl Record {
    /// The links to containers on the default bridge.
    fn bridge_links(&self) -> impl Iterator<Item = &String> {
        let links = self.host_config.links.iter().flatten();
        links.filter(|_| means_containers(&self.host_config.network_mode))
    }

    /// All links without duplicates, including those of single networks.
    fn all_links(&self) -> Vec<&String> {
        let of_networks = self.endpoints.values();
        let of_networks = of_networks.flat_map(|settings| settings.links.iter().flatten());
        let own = self.host_config.links.iter().flatten();
        let mut all: Vec<&String> = own.chain(of_networks).collect();
        all.sort();
        all.dedup();
        all
    }

    /// Whether it is linked to others on the default bridge.
    pub(in crate::container) fn has_links(&self) -> bool {
        self.bridge_links().next().is_some()
    }
}

impl Networking {
    /// Refuses links to containers that are not there.
    pub(in crate::container) fn find_linked(&self, mode: &str, links: &[String]) -> Result<()> {
        for link in links.iter().filter(|_| means_containers(mode)) {
            let (name, _) = parts(link);
            self.containers.find(name).map_err(|_| {
                EngineError::invalid(format!(
                    "could not get container for {name}: No such container: {name}"
                ))
            })?;
        }
        Ok(())
    }

    /// Finds a container by the name of a link: `web/db` is the container that `web` calls `db`.
    pub(crate) fn find_link(&self, reference: &str) -> Result<Arc<Container>> {
        let missing = || EngineError::no_container(reference);
        let name = reference.trim_start_matches('/');
        let (parent, alias) = name.rsplit_once('/').ok_or_else(missing)?;
        let parent = self.containers.find(parent).map_err(|_| missing())?;
        let target = parent.with(|record, _| {
            let link = record.bridge_links().find(|text| parts(text).1 == alias)?;
            Some(parts(link).0.to_owned())
        });
        self.containers.find(&target.ok_or_else(missing)?)
    }

    /// The running containers that this one is linked to on the default bridge.
    pub(in crate::container) fn linked(&self, record: &Record) -> Vec<Link> {
        if !record.endpoints.contains_key("bridge") {
            return Vec::new();
        }
        let link = |text: &String| {
            let (name, alias) = parts(text);
            let other = self.containers.find(name).ok()?;
            let ip = self.bridge_address(&other)?;
            Some(other.with(|theirs, _| {
                let exposed = ports::exposed(&theirs.config);
                Link {
                    alias: alias.to_owned(),
                    ip,
                    name: theirs.name.clone(),
                    hostname: theirs.config.hostname.clone(),
                    env: theirs.config.env.clone().unwrap_or_default(),
                    ports: exposed
                        .filter_map(|port| ports::parse(&port).ok())
                        .collect(),
                }
            }))
        };
        record.bridge_links().filter_map(link).collect()
    }

    /// A running container's address on the default bridge, or that of the container whose network it shares.
    fn bridge_address(&self, container: &Arc<Container>) -> Option<IpAddr> {
        let owner = container.with(|record, state| {
            let owner = shared(&record.host_config.network_mode).filter(|_| state.running);
            owner.map(str::to_owned)
        });
        let owner = match owner {
            Some(owner) => self.containers.find(&owner).ok()?,
            None => container.clone(),
        };
        let endpoints = owner.state().endpoints;
        gateway_networks::addresses(endpoints.get("bridge")?).next()
    }

    /// On the default bridge a link is resolved at the start, so the linked container must be running.
    pub(in crate::container) fn check_links(&self, record: &Record) -> Result<()> {
        if !record.endpoints.contains_key("bridge") {
            return Ok(());
        }
        for text in record.bridge_links() {
            let (name, alias) = parts(text);
            let found = self.containers.find(name).ok();
            let Some(other) = found.filter(|other| other.state().running) else {
                return Err(EngineError::conflict(format!(
                    "Cannot link to a non running container: /{name} AS /{}/{alias}",
                    record.name
                )));
            };
            if self.bridge_address(&other).is_none() {
                return Err(EngineError::conflict(format!(
                    "container {} not attached to default bridge network",
                    other.id
                )));
            }
        }
        Ok(())
    }

    /// The variables that Docker sets for links on the default bridge.
    pub(in crate::container) fn link_env(&self, record: &Record) -> Vec<String> {
        let links = self.linked(record);
        links
            .iter()
            .flat_map(|link| variables::variables(link, &record.name))
            .collect()
    }

    /// Updates the address of this container in the running containers that are linked to it.
    pub(in crate::container) async fn refresh_linked_to(&self, container: &Container) {
        let name = container.with(|record, _| record.name.clone());
        for other in self.containers.all() {
            let linked = other.with(|record, state| {
                let is_linked = state.running
                    && record.bridge_links().any(|text| {
                        let (target, _) = parts(text);
                        target == name || container.id.starts_with(target)
                    });
                is_linked.then(|| record.clone())
            });
            let Some(record) = linked.filter(|_| other.id != container.id) else {
                continue;
            };
            if let Err(error) = self.refresh_links(&other, &record).await {
                tracing::warn!(container.id = %other.id, %error, "updating the links of a container failed");
            }
        }
    }

    async fn refresh_links(&self, container: &Container, record: &Record) -> Result<()> {
        let links = self.linked(record).into_iter();
        let links: Vec<_> = links.map(|link| (link.names(), link.ip)).collect();
        etc_files::change(&container.dir.join("hosts"), |text| {
            hosts::update(text, &links)
        })?;
        self.open_links(record, &container.state()).await
    }

    /// Opens the exposed ports of linked containers, also on a default bridge without communication
    /// between containers.
    pub(in crate::container) async fn open_links(
        &self,
        record: &Record,
        state: &RunState,
    ) -> Result<()> {
        let Some(own) = state.endpoints.get("bridge") else {
            return Ok(());
        };
        let mut open = Vec::new();
        for link in self.linked(record) {
            for from in
                gateway_networks::addresses(own).filter(|ip| ip.is_ipv4() == link.ip.is_ipv4())
            {
                open.extend(link.ports.iter().map(|(port, protocol)| OpenPort {
                    protocol: *protocol,
                    container_ip: link.ip,
                    container_port: *port,
                    to: Reach::Linked(from),
                }));
            }
        }
        let owner = links_of(&record.id);
        self.networks
            .kernel("open the ports of linked containers", move |net| {
                net.open_ports(&owner, &open)
            })
            .await
    }

    /// `docker rm --link /web/db`: removes the alias `db` from `web`.
    pub(crate) async fn unlink(&self, reference: &str) -> Result<()> {
        let missing =
            || EngineError::not_found(format!("Cannot get parent / for link {reference}"));
        let (parent, alias) = reference
            .trim_start_matches('/')
            .rsplit_once('/')
            .ok_or_else(|| {
                EngineError::conflict(
                    "Conflict, cannot remove the default link name of the container",
                )
            })?;
        let container = self.containers.find(parent)?;
        let removed = container.change_record(|record| {
            let links = record.host_config.links.get_or_insert_default();
            let before = links.len();
            links.retain(|text| parts(text).1 != alias);
            before > links.len()
        })?;
        if !removed {
            return Err(missing());
        }
        if container.state().running {
            etc_files::change(&container.dir.join("hosts"), |text| {
                hosts::remove(text, alias)
            })?;
        }
        self.open_links(&container.record(), &container.state())
            .await
    }
}
