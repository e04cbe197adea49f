//! Prints a line of a service's log, after the name of its task.

use std::collections::BTreeMap;
use std::io::{IsTerminal as _, Write as _};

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

    /// Splits `[time ]attributes text` into the task's id, the prefix `[time ]name.slot.task@node | `, and the text. `None`
    /// if it names no task.
    pub async fn split<'e>(
        &mut self,
        entry: &'e [u8],
        matches: &Matches,
    ) -> Option<(String, String, &'e [u8])> {
        let has_time = matches.flag("timestamps");
        let mut fields = entry.splitn(2 + usize::from(has_time), |byte| *byte == b' ');
        let time = if has_time {
            str::from_utf8(fields.next()?).ok()?
        } else {
            ""
        };
        let details = str::from_utf8(fields.next()?).ok()?;
        let text = fields.next().unwrap_or_default();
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
            return None;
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
        Some((task, formatted, text))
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

/// Prints a whole line after its prefix. A terminal gets the line's colours, and anything else its visible text.
pub(super) fn write_line(kind: StreamKind, prefix: &str, line: &[u8]) -> Result<(), CliError> {
    if crate::program::name() == "docker" {
        return write(kind, &[prefix.as_bytes(), line].concat());
    }
    let is_terminal = match kind {
        StreamKind::Stdout => std::io::stdout().is_terminal(),
        StreamKind::Stderr => std::io::stderr().is_terminal(),
    };
    let text = line.strip_suffix(b"\n").unwrap_or(line);
    let text = text.strip_suffix(b"\r").unwrap_or(text);
    // A line that draws itself again would overwrite the prefix.
    let visible = skep_lines::visible(text);
    let shown = if is_terminal && !text.contains(&b'\r') {
        text
    } else {
        visible.as_bytes()
    };
    write(kind, &[prefix.as_bytes(), shown, b"\n"].concat())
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
