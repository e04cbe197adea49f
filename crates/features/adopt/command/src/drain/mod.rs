//! Drains a node before its host is migrated, so that no request is lost, and activates it afterwards.
//!
//! A node is drained if all its tasks can leave. Otherwise it is paused, and the tasks that can leave are removed one
//! by one. The state is kept in the swarm, as a node label, so any later run can resume.

mod colocated;
mod decision;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde_json::Value;
use skep_client::Endpoint;
use skep_objects::ADOPT_DRAINED_LABEL as LABEL;

use self::colocated::colocated;
use self::decision::{Leaving, short, short_but_for};
use crate::daemon::Daemon;
use crate::error::{AdoptError, Result};
use crate::host::Api;

pub(crate) use self::decision::each;

/// How long tasks may take to start elsewhere, or a node to return, before the command stops.
const WAIT_TIMEOUT: Duration = Duration::from_secs(300);
/// The same for tasks that may have no way to run elsewhere, such as an image that only this host has.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the managers may take to accept a change of a node: with dockerd's, an election takes 20 s.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// How long dockerd keeps a removed task running while it is taken out of other nodes' tables.
const TASK_REMOVAL_DELAY: Duration = Duration::from_secs(3);
/// Below the folder that dockerd is given with `--exec-root`.
const CONTROL_SOCKET: &str = "swarm/control.sock";

/// Drains nodes, as a manager.
pub(crate) struct Drain<'a> {
    engine: &'a Api,
    report: fn(&str),
    /// dockerd's socket, which can remove individual tasks.
    control: Option<PathBuf>,
    /// Services that lacked tasks before the migration. They are not waited for.
    short_before: BTreeMap<String, String>,
}

impl<'a> Drain<'a> {
    /// `engine` is that of a manager.
    pub fn open(engine: &'a Api, report: fn(&str)) -> Result<Self> {
        let mut drain = Self {
            engine,
            report,
            control: control_socket(engine),
            short_before: BTreeMap::new(),
        };
        drain.short_before = short(&drain.services()?);
        Ok(drain)
    }

    /// Moves the tasks of services that also run elsewhere off a node. If they do not start there, the node is
    /// activated again.
    pub fn clear(&self, id: &str, name: &str) -> Result<()> {
        self.spread(id, name)?;
        let leaving = Leaving::new(id, &self.engine.get("/tasks")?);
        let control = self.control.as_deref().filter(|_| leaving.some_stay);
        if leaving.tasks.is_empty() || (leaving.some_stay && control.is_none()) {
            return Ok(());
        }
        (self.report)(&format!("{name}: moving its tasks to other nodes"));
        let cleared = match control {
            Some(socket) => self.end_each(id, &leaving.tasks, socket),
            None => set_availability(self.engine, id, Some("drain")),
        };
        let cleared = cleared.and_then(|()| {
            wait_for("its tasks to run elsewhere", || {
                self.has_left(id, &leaving.tasks)
            })
        });
        if cleared.is_err() {
            activate(self.engine, id)?;
        }
        cleared
    }

    /// Spreads services whose tasks are all on this node. Tasks that do not start elsewhere come back.
    fn spread(&self, id: &str, name: &str) -> Result<()> {
        let Some(control) = self.control.as_deref() else {
            return Ok(());
        };
        let (tasks, nodes) = (self.engine.get("/tasks")?, self.engine.get("/nodes")?);
        let some = colocated(id, &tasks, &self.services()?, &nodes);
        if some.is_empty() {
            return Ok(());
        }
        (self.report)(&format!(
            "{name}: spreading services that run only on this node"
        ));
        let spread = self.end_each(id, &some, control).and_then(|()| {
            wait_within(SPREAD_TIMEOUT, "tasks to run elsewhere", || {
                self.has_left(id, &some)
            })
        });
        if let Err(error) = spread {
            (self.report)(&format!("{name}: failed to spread them: {error}"));
        }
        activate(self.engine, id)
    }

    fn end_each(&self, node_id: &str, tasks: &[String], control: &Path) -> Result<()> {
        set_availability(self.engine, node_id, Some("pause"))?;
        for task in tasks {
            let removed = self.engine.wait(skep_rpc::remove_task(control, task));
            removed.map_err(|status| AdoptError::Api {
                request: format!("remove task {task}"),
                why: status.message().to_owned(),
            })?;
        }
        std::thread::sleep(TASK_REMOVAL_DELAY);
        Ok(())
    }

    /// Waits until all services that were complete before are complete again.
    pub fn await_services(&self) -> Result<()> {
        wait_for("all services to run", || {
            Ok(self.missing(short(&self.services()?)))
        })
    }

    fn has_left(&self, id: &str, leaving: &[String]) -> Result<Option<String>> {
        let tasks = self.engine.get("/tasks")?;
        let is_left = |task: &&Value| {
            let is_leaving = leaving.iter().any(|id| task["ID"] == id.as_str());
            is_leaving && task["NodeID"] == id && task["Status"]["State"] == "running"
        };
        let left = each(&tasks).filter(is_left).count();
        match left {
            0 => Ok(self.missing(short_but_for(&self.services()?, &tasks))),
            left => Ok(Some(format!("{left} tasks still run there"))),
        }
    }

    fn missing(&self, mut short: BTreeMap<String, String>) -> Option<String> {
        short.retain(|name, _| !self.short_before.contains_key(name));
        let texts = short.iter().map(|(name, tasks)| format!("{name} {tasks}"));
        (!short.is_empty()).then(|| texts.collect::<Vec<_>>().join(", "))
    }

    fn services(&self) -> Result<Value> {
        self.engine.get("/services?status=true")
    }
}

/// The SwarmKit control socket of this host's dockerd. `None` on a worker, and for skep.
fn control_socket(engine: &Api) -> Option<PathBuf> {
    let Ok(Endpoint::Unix(socket)) = engine.client().endpoint() else {
        return None;
    };
    let daemon = Daemon::serving(socket, "docker").ok()?;
    // Another engine has nothing to do with a dockerd that runs beside it.
    let program = daemon.command.first().map(Path::new)?;
    if program.file_name() != Some("dockerd".as_ref()) {
        return None;
    }
    let control = daemon.exec_root().join(CONTROL_SOCKET);
    control.exists().then_some(control)
}

/// Activates a node that was drained or paused for its migration. `engine` is a manager's.
pub(crate) fn activate(engine: &Api, id: &str) -> Result<()> {
    set_availability(engine, id, None)
}

/// Sets a node's availability, or activates it again if it was changed for the migration. Retries, because an election
/// may be under way and others may update the node.
fn set_availability(engine: &Api, id: &str, wanted: Option<&str>) -> Result<()> {
    let begun = Instant::now();
    loop {
        match try_availability(engine, id, wanted) {
            Err(_) if begun.elapsed() < CHANGE_TIMEOUT => std::thread::sleep(POLL_INTERVAL),
            done => return done,
        }
    }
}

fn try_availability(engine: &Api, id: &str, wanted: Option<&str>) -> Result<()> {
    let path = format!("/nodes/{id}");
    let node = engine.get(&path)?;
    let mut spec = node["Spec"].clone();
    let is_marked = spec["Labels"].get(LABEL).is_some();
    if is_marked == wanted.is_some() || (wanted.is_some() && spec["Availability"] != "active") {
        return Ok(());
    }
    spec["Availability"] = wanted.unwrap_or("active").into();
    if wanted.is_some() {
        spec["Labels"][LABEL] = "".into();
    } else if let Some(labels) = spec["Labels"].as_object_mut() {
        labels.remove(LABEL);
    }
    let version = &node["Version"]["Index"];
    engine.post(&format!("{path}/update?version={version}"), &spec)?;
    Ok(())
}

/// Polls until `missing` returns `None`. Errors are retried, since they occur during an election.
pub(crate) fn wait_for(what: &str, missing: impl FnMut() -> Result<Option<String>>) -> Result<()> {
    let waited = wait_within(WAIT_TIMEOUT, what, missing);
    waited.map_err(|error| AdoptError::Refused(format!("{error}; run the command again to resume")))
}

fn wait_within(
    limit: Duration,
    what: &str,
    mut missing: impl FnMut() -> Result<Option<String>>,
) -> Result<()> {
    let begun = Instant::now();
    loop {
        let why = match missing() {
            Ok(None) => return Ok(()),
            Ok(Some(why)) => why,
            Err(error) => error.to_string(),
        };
        if begun.elapsed() > limit {
            let why = format!(
                "timed out after {} s waiting for {what}: {why}",
                limit.as_secs()
            );
            return Err(AdoptError::Refused(why));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
