//! States which operations on a container may run at the same time.
//!
//! An operation that changes a container holds its `operation` lock and reads its state only under the
//! lock. If the container was removed or marked for removal while the operation waited, the operation
//! is refused. An operation that only reads, or that talks to the process, holds no lock. When it
//! fails, [`Container::explain_error`] checks the state again: if the container ended or is being removed, the
//! error says so instead of repeating the kernel's or the shim's error.

use std::time::Duration;

use skep_objects::ErrorKind;
use skep_runtime::shim::ShimState;
use tokio::sync::MutexGuard;

use super::Container;
use crate::error::{EngineError, Result};
use crate::interface::Phase;

/// How long a failed operation waits for the record of an end that may be the reason. The kernel takes
/// a process apart before it reports the end.
const END_RECORD_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a process may take to end after SIGKILL. Only the kernel can delay it.
pub(super) const KILL_TIMEOUT: Duration = Duration::from_secs(10);

impl Container {
    /// Takes the `operation` lock. `refusal` is Docker's text for a container that is marked for
    /// removal.
    pub(super) async fn operate(
        &self,
        reference: &str,
        refusal: impl FnOnce() -> String,
    ) -> Result<MutexGuard<'_, ()>> {
        let guard = self.operation.lock().await;
        self.refuse_removed(reference, refusal)?;
        Ok(guard)
    }

    /// Refuses what is gone, or marked for removal.
    pub(crate) fn refuse_removed(
        &self,
        reference: &str,
        refusal: impl FnOnce() -> String,
    ) -> Result<()> {
        if self.is_gone() {
            return Err(EngineError::no_container(reference));
        }
        if self.with(|_, state| state.removing || state.dead) {
            return Err(EngineError::conflict(refusal()));
        }
        Ok(())
    }

    /// Refuses the result of a read whose directory was removed meanwhile. The kernel does not report
    /// missing files to the reader.
    pub(super) fn refuse_closed(&self) -> Result<()> {
        match self.is_closed() {
            true => Err(EngineError::conflict(self.removal_in_progress())),
            false => Ok(()),
        }
    }

    /// Whether it has been removed since it was found.
    pub(super) fn is_gone(&self) -> bool {
        self.status.borrow().phase == Phase::Removed
    }

    pub(super) fn removal_in_progress(&self) -> String {
        format!("removal of container {} is already in progress", self.id)
    }

    pub(super) fn not_running(&self) -> EngineError {
        EngineError::conflict(format!("container {} is not running", self.id))
    }

    /// Whether the container's process is alive. The record may be updated later.
    fn is_alive(&self) -> bool {
        self.with(|_, state| state.running)
            && matches!(ShimState::load(&self.bundle), Ok(Some(shim)) if shim.is_alive())
    }

    /// Returns the error for an operation that failed inside the container: the removal that is under
    /// way, or the original error.
    pub(crate) fn explain_error(&self, reference: &str, error: EngineError) -> EngineError {
        if !is_from_within(&error) {
            return error;
        }
        let going = self.refuse_removed(reference, || self.removal_in_progress());
        going.err().unwrap_or(error)
    }

    /// Like [`Container::explain_error`], for operations that need a running container.
    pub(super) async fn explain_running_error(
        &self,
        reference: &str,
        error: EngineError,
    ) -> EngineError {
        let error = self.explain_error(reference, error);
        if !is_from_within(&error) {
            return error;
        }
        let exits = self.state().exits;
        if !self.is_alive() || self.wait_for_end(exits, END_RECORD_TIMEOUT).await {
            return self.not_running();
        }
        error
    }

    /// Waits until more than `exits` ends are recorded. Returns false after the timeout.
    pub(super) async fn wait_for_end(&self, exits: u64, timeout: Duration) -> bool {
        let mut status = self.watch();
        let end =
            status.wait_for(|status| status.exits > exits || status.phase == crate::Phase::Removed);
        matches!(tokio::time::timeout(timeout, end).await, Ok(Ok(_)))
    }

    /// Waits for the record of an end that the kernel reports or is about to report. Returns false if
    /// the process is alive.
    pub(super) async fn has_ended(&self, exits: u64) -> bool {
        let timeout = match self.is_alive() {
            true => END_RECORD_TIMEOUT,
            false => KILL_TIMEOUT,
        };
        self.wait_for_end(exits, timeout).await
    }
}

/// Whether an error comes from the kernel, the disk or a shim, rather than from a rejected request.
pub(super) fn is_from_within(error: &EngineError) -> bool {
    error.kind() == ErrorKind::Internal
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::Events;
    use crate::record::{Record, RunState};

    fn container(state: RunState) -> (tempfile::TempDir, Container) {
        let dir = tempfile::tempdir().unwrap();
        let record = Record {
            id: "c1".to_owned(),
            ..Record::default()
        };
        let bundle = dir.path().join("bundle");
        let container = Container::new(dir.path().to_owned(), bundle, record, state, Events::new());
        (dir, container)
    }

    fn running() -> RunState {
        RunState {
            running: true,
            ..RunState::default()
        }
    }

    fn inner() -> EngineError {
        EngineError::io("write", "freezer.state")(std::io::ErrorKind::NotFound.into())
    }

    #[tokio::test]
    async fn who_waited_for_the_lock_looks_only_then() {
        let (_dir, container) = container(RunState::default());
        let held = container.operation.lock().await;
        let waits = container.operate("web", || "going".to_owned());
        tokio::pin!(waits);
        assert!(futures::poll!(waits.as_mut()).is_pending());
        container.note_state(|state| state.removing = true);
        drop(held);
        let error = waits.await.unwrap_err();
        assert_eq!(
            (error.kind(), error.to_string()),
            (ErrorKind::Conflict, "going".to_owned())
        );

        container.publish_removed();
        let error = container.operate("web", String::new).await.unwrap_err();
        assert_eq!(error.to_string(), "No such container: web");
    }

    #[test]
    fn what_went_away_is_reported_instead_of_what_the_kernel_said() {
        let (_dir, container) = container(running());
        assert_eq!(
            container.explain_error("web", inner()).to_string(),
            inner().to_string()
        );
        // No shim: its process has ended, and the record does not know yet.
        assert!(!container.is_alive());
        container.note_state(|state| state.removing = true);
        let refusal = EngineError::invalid("bad");
        assert_eq!(container.explain_error("web", refusal).to_string(), "bad");
        let text = container.explain_error("web", inner()).to_string();
        assert_eq!(text, "removal of container c1 is already in progress");
        container.publish_removed();
        let text = container.explain_error("web", inner()).to_string();
        assert_eq!(text, "No such container: web");
    }

    #[test]
    fn a_state_is_written_when_it_changes() {
        let (dir, container) = container(RunState::default());
        let file = dir.path().join("state.json");
        container
            .change_state(|state| state.running = false)
            .unwrap();
        assert!(!file.exists());
        container
            .change_state(|state| state.running = true)
            .unwrap();
        assert!(file.exists());
        // What the disk has refused is written with the next change, were it none.
        std::fs::remove_file(&file).unwrap();
        std::fs::create_dir(dir.path().join("state.json.tmp")).unwrap();
        let refused = container.change_state(|state| state.running = false);
        assert!(refused.is_err());
        std::fs::remove_dir(dir.path().join("state.json.tmp")).unwrap();
        container.change_state(|_| ()).unwrap();
        assert!(file.exists());
    }

    #[test]
    fn nothing_is_written_where_a_container_is_being_removed() {
        let (dir, container) = container(running());
        container.close(true);
        container
            .change_state(|state| state.running = false)
            .unwrap();
        assert!(!container.state().running);
        assert!(container.change_record(|_| ()).is_err());
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
