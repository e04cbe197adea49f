//! Expands the placeholders in a task's spec, secrets and configs.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::budget::Budget;
use super::{Library, TemplateError, expand, quoted};
use skep_objects::swarmkit::{
    Annotations, ContainerSpec, Mount, NodeDescription, Platform, Task, task_spec::Runtime,
};

/// The kernel's limit.
const MAX_HOSTNAME_BYTES: usize = 64;

/// The name of a task: `web.1.<task id>`. Tasks without a slot have the node's id instead.
pub fn task_name(task: &Task) -> String {
    if let Some(name) = task
        .annotations
        .as_ref()
        .map(|a| &a.name)
        .filter(|n| !n.is_empty())
    {
        return name.clone();
    }
    format!("{}.{}.{}", service_name(task), slot(task), task.id)
}

/// The name of the task's service.
pub fn service_name(task: &Task) -> &str {
    task.service_annotations.as_ref().map_or("", |a| &a.name)
}

/// The slot in names and placeholders. For global services it is the node's id.
fn slot(task: &Task) -> String {
    if task.slot == 0 {
        task.node_id.to_string()
    } else {
        task.slot.to_string()
    }
}

/// A task and a node with which placeholders are checked before there is a real task.
pub fn sample() -> (Task, NodeDescription) {
    let named = |name: &str| {
        let annotations = Annotations {
            name: name.to_owned(),
            ..Annotations::default()
        };
        Some(annotations.into())
    };
    let task = Task {
        id: "taskid".to_owned(),
        service_id: "serviceid".into(),
        slot: 1,
        node_id: "nodeid".into(),
        annotations: named("taskname"),
        service_annotations: named("servicename"),
        ..Task::default()
    };
    let node = NodeDescription {
        hostname: "nodeHostname".to_owned(),
        platform: Some(Platform {
            os: "os".to_owned(),
            architecture: "architecture".to_owned(),
        }),
        ..NodeDescription::default()
    };
    (task, node)
}

/// Escapes the values in these `NAME=value` entries that are not valid templates, so that they expand to themselves.
pub fn escape_invalid<'a>(variables: impl Iterator<Item = &'a mut String>) {
    let (task, node) = sample();
    let context = TaskContext {
        task: &task,
        node: &node,
        payload: None,
    };
    let budget = Budget::new();
    for entry in variables.filter(|it| it.contains("{{")) {
        if let Some((name, value)) = entry.split_once('=')
            && context.expand_within(value, &budget).is_err()
        {
            *entry = format!("{name}={}", value.replace("{{", r#"{{"{{"}}"#));
        }
    }
}

/// The objects that placeholders can refer to.
#[derive(Debug)]
pub struct TaskContext<'a> {
    /// The task.
    pub task: &'a Task,
    /// The node on which the task runs.
    pub node: &'a NodeDescription,
    /// The values for templates in configs and secrets.
    pub payload: Option<&'a Payload>,
}

/// The values that `env`, `secret` and `config` return in the templates of secrets and configs.
#[derive(Debug, Default)]
pub struct Payload {
    /// The environment of the container.
    pub env: BTreeMap<String, String>,
    /// Secrets by target.
    pub secrets: BTreeMap<String, String>,
    /// Configs by target.
    pub configs: BTreeMap<String, String>,
}

impl Payload {
    /// The values for `env`, `secret` and `config`.
    pub(super) fn get(&self, function: &str, key: &str) -> Result<String, String> {
        let table = match function {
            "env" => return Ok(self.env.get(key).cloned().unwrap_or_default()),
            "secret" => &self.secrets,
            _ => &self.configs,
        };
        let found = table.get(key).cloned();
        found.ok_or_else(|| format!("{function} target {key} not found"))
    }
}

impl TaskContext<'_> {
    /// The host name that the task's spec gives its container.
    pub fn hostname(&self) -> Option<String> {
        let Runtime::Container(container) = self.task.spec.as_ref()?.runtime.as_ref()? else {
            return None;
        };
        let name = self.expand(&container.hostname).ok();
        name.filter(|name| (1..=MAX_HOSTNAME_BYTES).contains(&name.len()))
    }

    /// Expands a text.
    pub fn expand(&self, text: &str) -> Result<String, TemplateError> {
        self.expand_within(text, &Budget::new())
    }

    fn expand_within(&self, text: &str, budget: &Budget) -> Result<String, TemplateError> {
        match self.payload {
            None => expand(
                text,
                || self.object(),
                "*template.Context",
                Library::Specs,
                budget,
            ),
            Some(payload) => expand(
                text,
                || self.object(),
                "*template.PayloadContext",
                Library::Payloads(payload),
                budget,
            ),
        }
    }

    /// Expands the placeholders in a container's environment, mounts and host name.
    ///
    /// # Errors
    /// Names the placeholder that cannot be expanded. The message is SwarmKit's.
    pub fn expand_container(&self, spec: &ContainerSpec) -> Result<ContainerSpec, String> {
        let mut spec = spec.clone();
        // One budget for all texts, since a spec can have any number of them.
        let budget = &Budget::new();
        for entry in &mut spec.env {
            if let Some((name, value)) = entry.split_once('=') {
                let value = self.expand_within(value, budget).map_err(|error| {
                    format!(
                        "expanding env failed: expanding env {}: {error}",
                        quoted(entry)
                    )
                })?;
                *entry = format!("{name}={value}");
            }
        }
        for mount in &mut spec.mounts {
            self.expand_mount(mount, budget)
                .map_err(|why| format!("expanding mounts failed: {why}"))?;
        }
        spec.hostname = self
            .expand_within(&spec.hostname, budget)
            .map_err(|error| format!("expanding hostname failed: {error}"))?;
        Ok(spec)
    }

    fn expand_mount(&self, mount: &mut Mount, budget: &Budget) -> Result<(), String> {
        for (what, text) in [("source", &mut mount.source), ("target", &mut mount.target)] {
            let expanded = self.expand_within(text, budget);
            *text = expanded
                .map_err(|error| format!("expanding mount {what} {}: {error}", quoted(text)))?;
        }
        let Some(options) = &mut mount.volume_options else {
            return Ok(());
        };
        self.expand_map(&mut options.labels, budget)
            .map_err(|why| format!("expanding volume labels: {why}"))?;
        match &mut options.driver_config {
            Some(driver) => self
                .expand_map(&mut driver.options, budget)
                .map_err(|why| format!("expanding volume driver config: {why}")),
            None => Ok(()),
        }
    }

    fn expand_map(
        &self,
        map: &mut BTreeMap<String, String>,
        budget: &Budget,
    ) -> Result<(), String> {
        for (key, value) in map {
            let expanded = self.expand_within(value, budget);
            *value = expanded.map_err(|error| {
                let (key, value) = (quoted(key), quoted(value));
                format!("expanding map entry {key}={value}: {error}")
            })?;
        }
        Ok(())
    }

    fn object(&self) -> Value {
        let task = self.task;
        let platform = self.node.platform.clone().unwrap_or_default();
        let labels = task.service_annotations.as_ref().map(|a| &a.labels);
        json!({
            "Service": {
                "ID": task.service_id.to_string(),
                "Name": service_name(task),
                "Labels": labels.cloned().unwrap_or_default(),
            },
            "Node": {
                "ID": task.node_id.to_string(),
                "Hostname": self.node.hostname,
                "Platform": {"Architecture": platform.architecture, "OS": platform.os},
            },
            "Task": {"ID": task.id, "Name": task_name(task), "Slot": slot(task)},
        })
    }
}

#[cfg(test)]
mod tests;
