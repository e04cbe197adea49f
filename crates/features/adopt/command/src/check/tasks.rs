//! Records the tasks of a swarm, as a manager lists them.

use std::collections::BTreeMap;

use serde_json::Value;
use time::format_description::well_known::Rfc3339;
use time::{Duration, OffsetDateTime};

use super::record::Record;
use crate::drain::{has_local_data, is_global};
use crate::error::Result;
use crate::fact::{Property, Subject};
use crate::host::Api;
use crate::json::{each, name, service, text};

/// For how long a container's or a task's end says something about it.
const RECENT: Duration = Duration::seconds(60);

impl Record {
    /// Empty on a worker, and on a manager without a leader.
    pub(crate) fn of_swarm(engine: &Api) -> Result<Self> {
        let mut record = Self::default();
        if engine.get("/info")?["Swarm"]["ControlAvailable"] != true {
            return Ok(record);
        }
        let lists = || -> Result<_> {
            Ok((
                engine.get("/services")?,
                engine.get("/tasks")?,
                engine.get("/nodes")?,
            ))
        };
        if let Ok((services, tasks, nodes)) = lists() {
            record.add_swarm(&services, &tasks, &nodes);
        }
        Ok(record)
    }

    fn add_swarm(&mut self, services: &Value, tasks: &Value, nodes: &Value) {
        self.add(&Subject::Swarm, Property::Exists);
        let hostnames =
            each(nodes).map(|node| (text(node, "ID"), text(&node["Description"], "Hostname")));
        let hostnames = BTreeMap::from_iter(hostnames);
        let mut by_service: BTreeMap<&str, Vec<&Value>> = BTreeMap::new();
        for task in each(tasks) {
            by_service
                .entry(text(task, "ServiceID"))
                .or_default()
                .push(task);
        }
        for service in each(services) {
            let mode = &service["Spec"]["Mode"];
            // Jobs end by themselves.
            if mode["Replicated"].is_null() && mode["Global"].is_null() {
                continue;
            }
            let name = name(&service["Spec"]);
            let mut tasks = by_service.remove(text(service, "ID")).unwrap_or_default();
            tasks.sort_by_cached_key(|task| parse_time(text(task, "CreatedAt")));
            for task in &tasks {
                self.add_task(name, task, &hostnames);
            }
            let running = tasks.iter().filter(|task| is_running(task)).count();
            self.running_tasks.insert(name.to_owned(), running);
            let replicas = mode["Replicated"]["Replicas"].as_u64();
            if replicas.is_none_or(|replicas| (running as u64) < replicas) {
                self.wanting_tasks.insert(name.to_owned());
            }
        }
    }

    /// Call it for a slot's tasks in the order of their creation.
    fn add_task(&mut self, service: &str, task: &Value, hostnames: &BTreeMap<&str, &str>) {
        let node = text(task, "NodeID");
        let slot = if is_global(task) {
            node.to_owned()
        } else {
            task["Slot"].to_string()
        };
        let subject = Subject::Task {
            service: service.to_owned(),
            slot,
        };
        let status = &task["Status"];
        self.ended.remove(&subject);
        if status["State"] == "complete" {
            self.ended.insert(subject);
        } else if status["State"] == "failed" && is_recent(text(status, "Timestamp")) {
            self.unstable.insert(subject);
        } else if matches!(text(status, "State"), "preparing" | "starting") {
            self.starting.insert(subject);
        } else if is_running(task) {
            self.add(&subject, Property::Runs);
            if has_local_data(task) {
                let data = Property::DataOn {
                    node: node.to_owned(),
                    hostname: hostnames.get(node).copied().unwrap_or(node).to_owned(),
                };
                self.add(&subject, data);
            }
        }
    }
}

fn is_running(task: &Value) -> bool {
    task["Status"]["State"] == "running" && task["DesiredState"] == "running"
}

/// The task of an inspected container. Its name is `SERVICE.SLOT.ID`.
pub(crate) fn task_of_container(container: &Value) -> Option<Subject> {
    let service = service(container)?;
    let name = text(&container["Config"]["Labels"], "com.docker.swarm.task.name");
    Some(Subject::Task {
        service: service.to_owned(),
        slot: name.rsplit('.').nth(1).unwrap_or_default().to_owned(),
    })
}

pub(super) fn is_recent(time: &str) -> bool {
    parse_time(time).is_some_and(|time| OffsetDateTime::now_utc() - time < RECENT)
}

fn parse_time(text: &str) -> Option<OffsetDateTime> {
    OffsetDateTime::parse(text, &Rfc3339).ok()
}
