//! Records the containers, volumes, networks and images that an engine's API reports.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value, json};
use skep_objects::reference::is_hex_id;

use super::containers::{SHORT_ID, setting};
use super::record::Record;
use super::tasks::task_of_container;
use crate::error::Result;
use crate::fact::{Property, Subject};
use crate::host::Api;
use crate::json::{each, entries, name, text};

impl Record {
    /// All facts but the firewall's.
    ///
    /// # Errors
    /// The engine does not answer.
    pub fn of(engine: &Api) -> Result<Self> {
        Self::with_containers(engine, &engine.containers()?)
    }

    /// The same with only these containers, as the engine has inspected them.
    pub(super) fn with_containers(engine: &Api, containers: &[Value]) -> Result<Self> {
        let mut record = Self::of_swarm(engine)?;
        for container in containers {
            match task_of_container(container) {
                Some(task) => record.add_task_container(&task, container),
                None => record.add_container(container),
            }
        }
        record.add_names(containers);
        for volume in each(&engine.get("/volumes")?["Volumes"]) {
            record.add_volume(volume);
        }
        for network in each(&engine.get("/networks")?) {
            record.add_network(network);
        }
        for image in each(&engine.get("/images/json")?) {
            record.add_image(image);
        }
        Ok(record)
    }

    fn add_volume(&mut self, volume: &Value) {
        if volume["Driver"] != "local" {
            return;
        }
        let subject = &Subject::Volume(name(volume).to_owned());
        self.add(subject, Property::Exists);
        // dockerd lists none for a volume that is missing in its database.
        if entries(&volume["Options"]).next().is_some() {
            self.add(subject, setting("Options", &volume["Options"]));
        }
        let labels =
            entries(&volume["Labels"]).filter(|(key, _)| *key != "com.docker.volume.anonymous");
        self.add(
            subject,
            setting("Labels", &json!(BTreeMap::from_iter(labels))),
        );
        // An anonymous one may go with its container, and dockerd lists directories that have no volume's content.
        if is_hex_id(name(volume)) || !Path::new(text(volume, "Mountpoint")).exists() {
            let path = Path::new("volumes").join(name(volume)).join("_data");
            self.paths.insert(subject.to_string(), path);
        }
    }

    fn add_network(&mut self, network: &Value) {
        // A worker has a swarm's network only while it uses it. Each engine makes the predefined ones itself.
        if network["Scope"] != "local" && !self.has_swarm()
            || matches!(name(network), "bridge" | "host" | "none")
        {
            return;
        }
        let subject = &Subject::Network(name(network).to_owned());
        self.add(subject, Property::Exists);
        self.add(subject, setting("Labels", &network["Labels"]));
        let mut settings = vec![format!("Driver={}", text(network, "Driver"))];
        for flag in ["Attachable", "EnableIPv6", "Internal"] {
            settings.push(format!("{flag}={}", network[flag] == true));
        }
        for pool in each(&network["IPAM"]["Config"]) {
            let given = ["Subnet", "IPRange", "Gateway"]
                .into_iter()
                .filter(|key| !text(pool, key).is_empty());
            settings.extend(given.map(|key| format!("{key}={}", text(pool, key))));
        }
        // skep also shows the name that a bridge gets by default.
        let default_bridge = format!(
            "br-{}",
            text(network, "Id").get(..SHORT_ID).unwrap_or_default()
        );
        let options = entries(&network["Options"]).filter(|(_, value)| **value != default_bridge);
        settings.extend(
            options.map(|(key, value)| format!("{key}={}", value.as_str().unwrap_or_default())),
        );
        for setting in settings {
            self.add(subject, Property::NetworkSetting(setting));
        }
    }

    fn add_image(&mut self, image: &Value) {
        let tags = each(&image["RepoTags"]).filter_map(Value::as_str);
        for tag in tags.filter(|tag| !tag.contains(['<', '@'])) {
            let subject = &Subject::Image(tag.to_owned());
            self.add(subject, Property::Exists);
            self.add(subject, Property::ImageId(text(image, "Id").to_owned()));
        }
    }
}
