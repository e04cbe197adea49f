//! Drains a node before its host is migrated, so that no request is lost, and activates it afterwards.
//!
//! Once extra replicas run elsewhere, the node is drained if all its tasks can leave. Otherwise those that can are removed one
//! by one. The state is kept in the swarm, as labels, so any later run can resume.

mod availability;
mod decision;
mod extra_replicas;
mod staying;
mod waiting;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;
use skep_client::Endpoint;

use self::availability::restrict;
use self::decision::{Leaving, short, short_but_for};
use self::extra_replicas::{ExtraReplicas, Progress};
use self::waiting::{WAIT_TIMEOUT, wait_within};
use crate::daemon::Daemon;
use crate::error::{AdoptError, Result};
use crate::host::Api;
use crate::json::{each, text};

pub(crate) use self::availability::activate;
pub(crate) use self::decision::{has_local_data, is_global};
pub(crate) use self::staying::{findings, protect};
pub(crate) use self::waiting::wait_for;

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
        // An interrupted run has left them.
        for service in each(&drain.services()?).filter(|service| extra_replicas::has_extra(service))
        {
            drain.scale_back(text(service, "ID"))?;
        }
        drain.short_before = short(&drain.services()?);
        Ok(drain)
    }

    /// Moves the tasks that can leave a node to others. On an error the node is activated again.
    pub fn clear(&self, id: &str, name: &str) -> Result<()> {
        let tasks = self.engine.get("/tasks")?;
        let services = self.services()?;
        let mut leaving = Leaving::new(id, &tasks, &services, &self.engine.get("/nodes")?);
        if leaving.tasks().is_empty() || !self.can_remove(&leaving) {
            return Ok(());
        }
        (self.report)(&format!("{name}: moving its tasks to other nodes"));
        let mut extras = Vec::from_iter(each(&services).filter_map(|service| {
            let count = leaving.replicas.get(text(service, "ID"))?.len();
            Some(ExtraReplicas::new(service, count, &tasks))
        }));
        let moved = self
            .start_extras(id, &mut extras, &mut leaving)
            .and_then(|()| self.stop_leaving(id, &leaving, &extras));
        let removed = extras
            .iter()
            .try_for_each(|extra| self.scale_back(&extra.service_id));
        if !extras.is_empty() {
            // This manager may stop next. A node that has not heard of the removal would serve tasks that no manager knows.
            std::thread::sleep(TASK_REMOVAL_DELAY);
        }
        let cleared = moved.and(removed).and_then(|()| self.await_replacements());
        if cleared.is_err() {
            activate(self.engine, id)?;
        }
        cleared
    }

    /// Without the control socket, only a drain removes tasks, and it removes all.
    fn can_remove(&self, leaving: &Leaving) -> bool {
        self.control.is_some() || !leaving.some_stay
    }

    /// Returns when the extra replicas run. Services whose own do not start are taken out of both lists.
    fn start_extras(
        &self,
        node_id: &str,
        extras: &mut Vec<ExtraReplicas>,
        leaving: &mut Leaving,
    ) -> Result<()> {
        restrict(self.engine, node_id, "pause", "")?;
        extras.iter().try_for_each(|extra| extra.add(self.engine))?;
        let tasks = self.await_starts(extras, ExtraReplicas::own_progress);
        for extra in extras.iter() {
            let why = match extra.own_progress(&tasks) {
                Progress::Running => continue,
                Progress::Starting => "it takes too long".to_owned(),
                Progress::Failed(error) => error,
            };
            (self.report)(&format!(
                "Service {} stays on its node and restarts there, because no replacement starts elsewhere: {why}",
                extra.service_name
            ));
            self.scale_back(&extra.service_id)?;
            leaving.replicas.remove(&extra.service_id);
            leaving.some_stay = true;
        }
        extras.retain(|extra| leaving.replicas.contains_key(&extra.service_id));
        Ok(())
    }

    /// Waits until none is starting, or the time is up. Returns the swarm's tasks by then.
    fn await_starts(
        &self,
        extras: &[ExtraReplicas],
        progress: fn(&ExtraReplicas, &Value) -> Progress,
    ) -> Value {
        let mut tasks = Value::Null;
        let _ = wait_within(WAIT_TIMEOUT, "tasks to start", || {
            tasks = self.engine.get("/tasks")?;
            let is_starting = extras
                .iter()
                .any(|extra| progress(extra, &tasks) == Progress::Starting);
            Ok(is_starting.then(String::new))
        });
        tasks
    }

    fn stop_leaving(
        &self,
        node_id: &str,
        leaving: &Leaving,
        extras: &[ExtraReplicas],
    ) -> Result<()> {
        let tasks = leaving.tasks();
        if tasks.is_empty() || !self.can_remove(leaving) {
            return Ok(());
        }
        if leaving.some_stay {
            tasks.iter().try_for_each(|task| self.remove_task(task))?;
            std::thread::sleep(TASK_REMOVAL_DELAY);
        } else {
            self.drain(node_id, &tasks)?;
        }
        self.await_starts(extras, ExtraReplicas::progress_with_replacements);
        Ok(())
    }

    fn drain(&self, node_id: &str, tasks: &[String]) -> Result<()> {
        restrict(self.engine, node_id, "drain", "")?;
        wait_for("its tasks to stop", || {
            let all = self.engine.get("/tasks")?;
            let runs = |task: &&Value| {
                task["Status"]["State"] == "running" && tasks.iter().any(|id| task["ID"] == *id)
            };
            Ok(each(&all)
                .find(runs)
                .map(|task| format!("task {} runs", text(task, "ID"))))
        })
    }

    fn scale_back(&self, service_id: &str) -> Result<()> {
        extra_replicas::remove(self.engine, service_id, |task| self.remove_task(task))
    }

    /// Does nothing without the control socket.
    fn remove_task(&self, task: &str) -> Result<()> {
        let Some(control) = &self.control else {
            return Ok(());
        };
        let removed = self.engine.wait(skep_rpc::remove_task(control, task));
        removed.map_err(|status| AdoptError::Api {
            request: format!("remove task {task}"),
            why: status.message().to_owned(),
        })
    }

    /// Waits until the services are complete, but for tasks that only the node itself can take.
    fn await_replacements(&self) -> Result<()> {
        wait_for("its tasks to run elsewhere", || {
            let tasks = self.engine.get("/tasks")?;
            Ok(self.missing(short_but_for(&self.services()?, &tasks)))
        })
    }

    /// Waits until all services that were complete before are complete again.
    pub fn await_services(&self) -> Result<()> {
        wait_for("all services to run", || {
            Ok(self.missing(short(&self.services()?)))
        })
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
