//! Drains a node before its host is migrated, so that no request is lost, and activates it afterwards.
//!
//! A node is drained if all its tasks can leave. Otherwise it is paused, and the tasks that can leave are removed one
//! by one. The state is kept in the swarm, as a node label, so any later run can resume.

mod availability;
mod colocated;
mod decision;
mod staying;
mod waiting;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;
use skep_client::Endpoint;

use self::availability::restrict;
use self::colocated::colocated;
use self::decision::{Leaving, short, short_but_for};
use self::waiting::wait_within;
use crate::daemon::Daemon;
use crate::error::{AdoptError, Result};
use crate::host::Api;
use crate::json::each;

pub(crate) use self::availability::activate;
pub(crate) use self::staying::{findings, protect};
pub(crate) use self::waiting::wait_for;

/// How long to wait for tasks that may have no way to run elsewhere, such as an image that only this host has.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(60);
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
            None => restrict(self.engine, id, "drain", ""),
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
        restrict(self.engine, node_id, "pause", "")?;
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
