//! Prints a line of a service's log, after the name of its task.

use std::collections::BTreeMap;
use std::io::Write as _;

use serde_json::Value;
use skep_client::StreamKind;

use super::tasks::NameCache;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;

pub(super) const ATTRIBUTES: [&str; 3] = [
    "com.docker.swarm.node.id",
    "com.docker.swarm.service.id",
    "com.docker.swarm.task.id",
];

/// The number of digits of the largest slot, so that prefixes are aligned.
fn slot_digits(object: &Value) -> usize {
    let slots = object
        .pointer("/Spec/Mode/Replicated/Replicas")
        .or(object.get("Slot"));
    slots
        .and_then(Value::as_u64)
        .map_or(1, |slots| slots.to_string().len())
}

pub(super) struct LinePrefixes<'a> {
    names: NameCache<'a>,
    context: &'a Context,
    tasks: BTreeMap<String, String>,
    width: usize,
    full: bool,
    with_id: bool,
}

impl<'a> LinePrefixes<'a> {
    /// `objects` are the services or the task whose lines are printed.
    pub fn new(context: &'a Context, matches: &Matches, objects: &[&Value]) -> Self {
        Self {
            names: NameCache::new(context, !matches.flag("no-resolve")),
            tasks: BTreeMap::new(),
            context,
            width: objects
                .iter()
                .map(|object| slot_digits(object))
                .max()
                .unwrap_or(1),
            full: matches.flag("no-trunc"),
            with_id: !matches.flag("no-task-ids"),
        }
    }

    /// `[time ]attributes message` with the attributes turned into `name.slot.task@node | `.
    pub async fn format(&mut self, line: &str, matches: &Matches) -> String {
        let (time, rest) = match matches.flag("timestamps") {
            true => line.split_once(' ').unwrap_or(("", line)),
            false => ("", line),
        };
        let (details, message) = rest.split_once(' ').unwrap_or((rest, ""));
        let mut attributes: BTreeMap<&str, &str> = details
            .split(',')
            .filter_map(|pair| pair.split_once('='))
            .collect();
        let task = attributes
            .get(ATTRIBUTES[2])
            .copied()
            .unwrap_or_default()
            .to_owned();
        let node = attributes
            .get(ATTRIBUTES[0])
            .copied()
            .unwrap_or_default()
            .to_owned();
        if task.is_empty() {
            return line.to_owned();
        }
        let mut formatted = self.prefix(&task, &node).await;
        if !time.is_empty() {
            formatted.insert_str(0, &format!("{time} "));
        }
        if matches.flag("details") {
            for attribute in ATTRIBUTES {
                attributes.remove(attribute);
            }
            let rest: Vec<_> = attributes
                .iter()
                .map(|(key, value)| format!("{key}={value}"))
                .collect();
            if !rest.is_empty() {
                formatted.push_str(&format!("{} ", rest.join(",")));
            }
        }
        formatted.push_str(message);
        formatted
    }

    /// `name.slot.task@node | `
    pub async fn prefix(&mut self, task: &str, node: &str) -> String {
        if !self.tasks.contains_key(task) {
            match self.context.client.get(&format!("/tasks/{task}")).await {
                Ok(found) => self.name_task(task, &found).await,
                // A removed task is shown by its id.
                Err(_) => drop(self.tasks.insert(task.to_owned(), task.to_owned())),
            }
        }
        let name = &self.tasks[task];
        let node = self.names.node(node).await;
        let slot = name.rsplit('.').next().map_or(0, str::len);
        let id = match (self.with_id, self.full) {
            (false, _) => String::new(),
            (true, true) => format!(".{task}"),
            (true, false) => format!(".{}", task.chars().take(12).collect::<String>()),
        };
        let pad = " ".repeat((self.width + 4).saturating_sub(slot));
        format!("{name}{id}@{node}{pad}| ")
    }

    /// Remembers the name of a task, of which `task` has the service, the slot and the node.
    pub async fn name_task(&mut self, id: &str, task: &Value) {
        if self.tasks.contains_key(id) {
            return;
        }
        let name = self.names.task(task).await;
        // The name may end with a node instead of a slot.
        let service = name
            .rsplit_once('.')
            .map_or(name.as_str(), |(name, _)| name);
        let name = format!("{service}.{}", task["Slot"].as_u64().unwrap_or(0));
        self.tasks.insert(id.to_owned(), name);
    }
}

pub(super) fn write(kind: StreamKind, bytes: &[u8]) -> Result<(), CliError> {
    match kind {
        StreamKind::Stdout => {
            let mut out = std::io::stdout().lock();
            out.write_all(bytes)?;
            out.flush()?;
        }
        StreamKind::Stderr => std::io::stderr().lock().write_all(bytes)?,
    }
    Ok(())
}
