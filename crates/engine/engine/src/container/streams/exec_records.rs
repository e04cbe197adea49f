//! Remembers the execs of containers: what was asked for, whether it runs, and how it ended.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use skep_objects::api::exec::ExecCreate;

use crate::error::{EngineError, Result};

/// A client reads the exit code in a request of its own, after the output.
const RETENTION: Duration = Duration::from_secs(5 * 60);
/// So many ended execs of a container are kept for longer.
const MIN_ENDED_EXECS: usize = 32;
/// Beyond so many, the oldest are forgotten early.
const MAX_ENDED_EXECS: usize = 4096;

/// The execs of all containers.
#[derive(Debug, Default)]
pub(crate) struct Execs {
    known: Mutex<HashMap<String, ExecRecord>>,
    /// The ids of each container's ended execs, in the order of their ends. It is locked after `known`.
    ends: Mutex<HashMap<String, VecDeque<(Instant, String)>>>,
}

#[derive(Debug, Clone)]
pub(super) struct ExecRecord {
    pub(super) container: String,
    pub(super) request: ExecCreate,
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
        for id in self.of(container) {
            self.ended(&id, 137);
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
        self.ends.lock().remove(container);
    }

    /// Records an end; false when it is known already.
    pub(super) fn ended(&self, id: &str, code: i64) -> bool {
        self.ended_at(id, code, Instant::now())
    }

    fn ended_at(&self, id: &str, code: i64, now: Instant) -> bool {
        let mut execs = self.lock();
        let Some(exec) = execs.get_mut(id).filter(|exec| exec.running) else {
            return false;
        };
        exec.running = false;
        exec.exit_code = Some(code);
        let mut ends = self.ends.lock();
        let ends = ends.entry(exec.container.clone()).or_default();
        ends.push_back((now, id.to_owned()));
        let expired = ends.partition_point(|(end, _)| now - *end > RETENTION);
        let kept = (ends.len() - expired).clamp(MIN_ENDED_EXECS, MAX_ENDED_EXECS);
        for (_, id) in ends.drain(..ends.len().saturating_sub(kept)) {
            execs.remove(&id);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_codes_are_kept_by_the_time_of_their_end() {
        let (execs, now) = (Execs::default(), Instant::now());
        let record = ExecRecord {
            container: "db".to_owned(),
            request: ExecCreate::default(),
            running: true,
            exit_code: None,
            pid: 0,
        };
        execs.lock().insert("dump".to_owned(), record.clone());
        for id in (0..=MAX_ENDED_EXECS).map(|it| it.to_string()) {
            execs.lock().insert(id.clone(), record.clone());
            assert!(execs.ended_at(&id, 0, now));
        }
        assert!(execs.get("0").is_err());
        assert_eq!(execs.get("1").unwrap().exit_code, Some(0));

        assert!(execs.ended_at("dump", 7, now + RETENTION * 2));
        assert_eq!(execs.get("dump").unwrap().exit_code, Some(7));
        assert_eq!(execs.lock().len(), MIN_ENDED_EXECS);
        execs.container_removed("db");
        assert!(execs.lock().is_empty() && execs.ends.lock().is_empty());
    }
}
