//! The containers, volumes and networks that skep has before a migration or a rollback.

use std::collections::BTreeSet;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use skep_engine::adopted::AdoptedContainer;
use skep_objects::reference::is_hex_id;

use super::docker::TASK;
use crate::error::Result;
use crate::host::Api;
use crate::json::{read_optional, text};

/// A snapshot of skep's objects, from its API.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SkepObjects {
    pub containers: Vec<Value>,
    pub volumes: Vec<Value>,
    pub networks: Vec<Value>,
    /// Ids of the tasks that have a container.
    #[serde(default)]
    pub tasks: BTreeSet<String>,
}

impl SkepObjects {
    /// Asks skep.
    pub fn of(skep: &Api) -> Result<Self> {
        let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
        let (mut containers, mut tasks) = (Vec::new(), BTreeSet::new());
        for container in list(&skep.get("/containers/json?all=1")?) {
            // The swarm makes new ones.
            if let Some(task) = container["Labels"][TASK].as_str() {
                tasks.insert(task.to_owned());
                continue;
            }
            let id = container["Id"].as_str().unwrap_or_default();
            containers.push(skep.get(&format!("/containers/{id}/json"))?);
        }
        let networks = list(&skep.get("/networks")?);
        let is_own = |it: &Value| it["Scope"] == "local" && it["Name"] != "docker_gwbridge";
        Ok(Self {
            containers,
            tasks,
            volumes: list(&skep.get("/volumes")?["Volumes"]),
            networks: networks.into_iter().filter(is_own).collect(),
        })
    }

    /// Gives the containers' endpoints the addresses that the user has chosen. On a swarm's network, the API shows an assigned
    /// address in the same place, and dockerd would take it for a static one. `root` is skep's data root.
    pub(crate) fn forget_assigned_addresses(&mut self, root: &Path) -> Result<()> {
        for container in &mut self.containers {
            let folder = root.join(AdoptedContainer::folder(text(container, "Id")));
            let Some(record) = read_optional::<Value>(&folder.join("container.json"))? else {
                continue;
            };
            let endpoints = container
                .pointer_mut("/NetworkSettings/Networks")
                .and_then(Value::as_object_mut);
            for (network, endpoint) in endpoints.into_iter().flatten() {
                if !is_hex_id(text(endpoint, "NetworkID")) {
                    endpoint["IPAMConfig"] = record["endpoints"][network]["IPAMConfig"].clone();
                }
            }
        }
        Ok(())
    }

    /// Names of volumes, ids of everything else.
    pub fn keys(&self) -> BTreeSet<String> {
        let ids = self.containers.iter().chain(&self.networks);
        let ids = ids.map(|it| text(it, "Id"));
        let names = self.volumes.iter().map(|it| text(it, "Name"));
        ids.chain(names).map(str::to_owned).collect()
    }

    /// The same, with the containers that ran in `before` marked as running.
    pub(crate) fn running_as_in(mut self, before: &Self) -> Self {
        let ran = before.running();
        for container in &mut self.containers {
            if ran.contains(text(container, "Id")) {
                container["State"]["Running"] = json!(true);
            }
        }
        self
    }

    /// Ids of the containers that run.
    pub fn running(&self) -> BTreeSet<String> {
        let running = self.containers.iter().filter(|it| runs(it));
        running.map(|it| text(it, "Id").to_owned()).collect()
    }
}

pub(super) fn runs(container: &Value) -> bool {
    container["State"]["Running"] == true
}
