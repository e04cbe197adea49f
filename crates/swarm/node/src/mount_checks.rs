//! Finds the file systems that hang or fail, such as a share whose server is gone.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// Shorter than the doctor's test of the network, which runs at the same time.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// Why a path cannot be used, or `None` if it can. The channel closes when the check has ended.
type Outcome = watch::Receiver<Option<String>>;

/// The checks by path. A system call that hangs cannot be cancelled, so later callers wait for the same one.
#[derive(Debug, Default)]
pub(crate) struct MountChecks(Mutex<BTreeMap<String, Outcome>>);

impl MountChecks {
    /// The paths that cannot be used, each with the reason.
    pub(crate) async fn failures(&self, paths: BTreeSet<String>) -> Vec<String> {
        let checks = self.start(paths);
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        let mut failures = Vec::new();
        for (path, mut outcome) in checks {
            let _ = timeout_at(deadline, outcome.changed()).await;
            let why = outcome.borrow().clone();
            failures.extend(why.map(|why| format!("{path}: {why}")));
        }
        failures
    }

    fn start(&self, paths: BTreeSet<String>) -> Vec<(String, Outcome)> {
        let mut running = self.0.lock();
        running.retain(|_, outcome| outcome.has_changed().is_ok());
        let checks = paths.into_iter().map(|path| {
            let entry = running.entry(path.clone());
            let outcome = entry.or_insert_with(|| spawn_check(path.clone()));
            (path, outcome.clone())
        });
        checks.collect()
    }
}

/// Uses a thread of its own, because the runtime waits for its blocking threads when the daemon stops.
fn spawn_check(path: String) -> Outcome {
    let (sender, outcome) = watch::channel(Some("its file system does not answer".to_owned()));
    let check = move || {
        // Unlike stat, this reaches a file server even if the attributes are cached.
        let error = rustix::fs::statvfs(path.as_str()).err();
        let failure = error.map(io::Error::from).filter(is_failure);
        sender.send_replace(failure.map(|error| error.to_string()));
    };
    match std::thread::Builder::new().spawn(check) {
        Ok(_) => outcome,
        Err(error) => watch::channel(Some(format!("it cannot be checked: {error}"))).1,
    }
}

/// A container keeps its mount when the host's path is removed, and a FUSE file system may refuse root.
fn is_failure(error: &io::Error) -> bool {
    !matches!(
        error.kind(),
        ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::PermissionDenied
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_check_that_hangs_is_not_started_again() {
        let checks = MountChecks::default();
        let (_hanging, outcome) = watch::channel(Some("hangs".to_owned()));
        checks.0.lock().insert("/".to_owned(), outcome);
        assert_eq!(checks.failures(["/".to_owned()].into()).await, ["/: hangs"]);
    }
}
