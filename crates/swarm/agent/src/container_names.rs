//! Names of containers outside services on dockerd nodes. The managers know such a container by its id alone, because
//! its node reports no names. dockerd's gossip has them.

use std::collections::BTreeMap;
use std::sync::Arc;

use skep_gossip::NetworkNews;
use skep_objects::skep_v1::{EndpointsMessage, NetworkEndpoints, TaskEndpoint};
use tokio::sync::Mutex;

/// Shared by all writers of endpoint tables. A writer holds the lock until its change is applied, so that the
/// order is the same in both places.
pub(crate) type SharedNames = Arc<Mutex<ContainerNames>>;

/// What the gossip and the managers said last.
#[derive(Debug, Default)]
pub(crate) struct ContainerNames {
    /// By network and address: the first is the name, the others are aliases.
    names: BTreeMap<String, BTreeMap<String, Vec<String>>>,
    /// By network and task: the containers as the managers describe them.
    containers: BTreeMap<String, BTreeMap<String, TaskEndpoint>>,
}

impl ContainerNames {
    /// Writes the known names into what the managers say.
    pub fn complete(&mut self, message: &mut EndpointsMessage) {
        if message.complete {
            self.containers.clear();
        }
        for network in &mut message.networks {
            let containers = self.containers.entry(network.network_id.clone());
            let containers = containers.or_default();
            if network.complete || network.gone {
                containers.clear();
            }
            for id in &network.removed_tasks {
                containers.remove(id);
            }
            let names = self.names.get(&network.network_id);
            let of_dockerd =
                |task: &&mut TaskEndpoint| task.is_dockerd && task.service_id.is_empty();
            for task in network.set_tasks.iter_mut().filter(of_dockerd) {
                containers.insert(task.task_id.clone(), task.clone());
                if let Some(named) = names.and_then(|names| named(task, names)) {
                    *task = named;
                }
            }
        }
        self.containers
            .retain(|_, containers| !containers.is_empty());
    }

    /// Applies the gossip's entries for a network. Returns the resulting changes to its endpoint table.
    pub fn hear(&mut self, news: &NetworkNews) -> Option<EndpointsMessage> {
        let of_dockerd = news.endpoints.iter().filter(|it| it.is_dockerd);
        let records = of_dockerd.filter_map(|it| it.record.as_ref());
        let containers = records.filter(|record| record.service_id.is_empty());
        let names: BTreeMap<String, Vec<String>> = containers
            .map(|record| {
                let aliases = record.own_aliases.iter().chain(&record.aliases);
                let names = [&record.name].into_iter().chain(aliases).cloned();
                (record.address.clone(), names.collect())
            })
            .collect();
        let before = match names.is_empty() {
            true => self.names.remove(&news.network),
            false => self.names.insert(news.network.clone(), names.clone()),
        };
        let before = before.unwrap_or_default();
        let known = self.containers.get(&news.network)?.values();
        let changed = known.filter_map(|task| {
            let now = named(task, &names).unwrap_or_else(|| task.clone());
            let old = named(task, &before).unwrap_or_else(|| task.clone());
            (now != old).then_some(now)
        });
        let set_tasks: Vec<TaskEndpoint> = changed.collect();
        let network = NetworkEndpoints {
            network_id: news.network.clone(),
            set_tasks,
            ..NetworkEndpoints::default()
        };
        (!network.set_tasks.is_empty()).then(|| EndpointsMessage {
            networks: vec![network],
            ..EndpointsMessage::default()
        })
    }
}

/// The container with the names that belong to its address, and the one that it had.
fn named(task: &TaskEndpoint, names: &BTreeMap<String, Vec<String>>) -> Option<TaskEndpoint> {
    let names = task
        .addresses
        .iter()
        .find_map(|address| names.get(address))?;
    let (name, aliases) = names.split_first()?;
    let mut aliases = aliases.to_vec();
    if !names.contains(&task.name) {
        aliases.push(task.name.clone());
    }
    Some(TaskEndpoint {
        name: name.clone(),
        aliases,
        ..task.clone()
    })
}

#[cfg(test)]
mod tests {
    use skep_gossip::{AnnouncedEndpoint, EndpointRecord, PeerRecord};

    use super::*;

    fn message() -> EndpointsMessage {
        let container = TaskEndpoint {
            task_id: "t".into(),
            name: "0123456789ab".into(),
            addresses: vec!["10.0.1.7".into()],
            is_dockerd: true,
            ..TaskEndpoint::default()
        };
        let network = NetworkEndpoints {
            network_id: "n".into(),
            set_tasks: vec![container],
            ..NetworkEndpoints::default()
        };
        EndpointsMessage {
            networks: vec![network],
            ..EndpointsMessage::default()
        }
    }

    fn news(name: &str) -> NetworkNews {
        let record = EndpointRecord {
            name: name.into(),
            address: "10.0.1.7".into(),
            own_aliases: vec!["0123456789ab".into(), "db".into()],
            ..EndpointRecord::default()
        };
        let endpoint = AnnouncedEndpoint {
            key: "k".into(),
            node: "docker".into(),
            is_dockerd: true,
            peer: PeerRecord::default(),
            record: Some(record),
        };
        NetworkNews {
            network: "n".into(),
            endpoints: vec![endpoint],
        }
    }

    fn names(message: &EndpointsMessage) -> Vec<&str> {
        let task = &message.networks[0].set_tasks[0];
        let aliases = task.aliases.iter().map(String::as_str);
        [&*task.name].into_iter().chain(aliases).collect()
    }

    #[test]
    fn a_container_has_its_names_whoever_speaks_first() {
        let mut known = ContainerNames::default();
        let mut said = message();
        known.complete(&mut said);
        assert_eq!(said, message());
        let change = known.hear(&news("solo")).unwrap();
        assert_eq!(names(&change), ["solo", "0123456789ab", "db"]);
        assert_eq!(known.hear(&news("solo")), None);
        known.complete(&mut said);
        assert_eq!(names(&said), ["solo", "0123456789ab", "db"]);
    }

    #[test]
    fn a_container_that_is_gone_leaves_nothing() {
        let mut known = ContainerNames::default();
        known.complete(&mut message());
        known.hear(&news("solo"));
        let mut gone = message();
        gone.networks[0].set_tasks.clear();
        gone.networks[0].removed_tasks.push("t".into());
        known.complete(&mut gone);
        let silence = NetworkNews {
            network: "n".into(),
            endpoints: Vec::new(),
        };
        assert_eq!(known.hear(&silence), None);
        assert!(known.names.is_empty() && known.containers.is_empty());
    }

    #[test]
    fn tasks_of_services_keep_the_managers_names() {
        let mut known = ContainerNames::default();
        known.hear(&news("solo"));
        let mut said = message();
        said.networks[0].set_tasks[0].service_id = "s".into();
        let before = said.clone();
        known.complete(&mut said);
        assert_eq!(said, before);
    }
}
