//! Remembers the execs of containers: what was asked for, whether it runs, and how it ended.

use std::collections::HashMap;
use std::sync::atomic::AtomicU64;

use parking_lot::{Mutex, MutexGuard};
use skep_objects::api::exec::ExecCreate;

use crate::error::{EngineError, Result};

/// How many ended execs of a container `exec inspect` still shows.
const MAX_ENDED_EXECS: usize = 32;

/// The execs of all containers.
#[derive(Debug, Default)]
pub(crate) struct Execs {
    known: Mutex<HashMap<String, ExecRecord>>,
    pub(super) created: AtomicU64,
}

#[derive(Debug, Clone)]
pub(super) struct ExecRecord {
    pub(super) container: String,
    pub(super) request: ExecCreate,
    /// Its number among all that were created.
    pub(super) created: u64,
    pub(super) running: bool,
    pub(super) exit_code: Option<i64>,
    pub(super) pid: i32,
}

impl Execs {
    pub(super) fn lock(&self) -> MutexGuard<'_, HashMap<String, ExecRecord>> {
        self.known.lock()
    }

    /// Ids of a container's execs that are prepared or run.
    pub(crate) fn of(&self, container: &str) -> Vec<String> {
        let execs = self.lock();
        let live = execs
            .iter()
            .filter(|(_, exec)| exec.container == container && exec.exit_code.is_none());
        let mut ids: Vec<String> = live.map(|(id, _)| id.clone()).collect();
        ids.sort();
        ids
    }

    /// What ran in a container that ended was killed with it.
    pub(crate) fn container_ended(&self, container: &str) {
        for exec in self
            .lock()
            .values_mut()
            .filter(|exec| exec.container == container && exec.running)
        {
            exec.running = false;
            exec.exit_code = Some(137);
        }
    }

    /// An exec belongs to the run that it was prepared in.
    pub(crate) fn forget_prepared(&self, container: &str) {
        let is_over = |exec: &ExecRecord| exec.running || exec.exit_code.is_some();
        self.lock()
            .retain(|_, exec| exec.container != container || is_over(exec));
    }

    pub(crate) fn container_removed(&self, container: &str) {
        self.lock().retain(|_, exec| exec.container != container);
    }

    /// Records an end; false when it is known already.
    pub(super) fn ended(&self, id: &str, code: i64) -> bool {
        let mut execs = self.lock();
        let Some(exec) = execs.get_mut(id).filter(|exec| exec.running) else {
            return false;
        };
        exec.running = false;
        exec.exit_code = Some(code);
        let container = exec.container.clone();
        let mut old: Vec<(u64, String)> = execs
            .iter()
            .filter(|(_, exec)| exec.container == container && exec.exit_code.is_some())
            .map(|(id, exec)| (exec.created, id.clone()))
            .collect();
        old.sort();
        for (_, id) in old.iter().take(old.len().saturating_sub(MAX_ENDED_EXECS)) {
            execs.remove(id);
        }
        true
    }

    pub(super) fn get(&self, id: &str) -> Result<ExecRecord> {
        let found = self.lock().get(id).cloned();
        found.ok_or_else(|| no_such(id))
    }

    /// Marks an exec as started. It can run only once.
    pub(super) fn begin(&self, id: &str) -> Result<()> {
        let mut execs = self.lock();
        let exec = execs.get_mut(id).ok_or_else(|| no_such(id))?;
        exec.refuse_second_start(id)?;
        exec.running = true;
        Ok(())
    }
}

impl ExecRecord {
    fn refuse_second_start(&self, id: &str) -> Result<()> {
        if self.running {
            return Err(EngineError::conflict(format!(
                "exec {id} is already running"
            )));
        }
        if self.exit_code.is_some() {
            return Err(EngineError::conflict(format!("exec {id} has already run")));
        }
        Ok(())
    }
}

fn no_such(id: &str) -> EngineError {
    EngineError::NoSuch {
        what: "exec instance",
        reference: id.to_owned(),
    }
}
