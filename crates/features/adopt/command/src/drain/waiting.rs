//! Waits for a state of the swarm by polling a manager, and for a manager to accept a change.

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::error::{AdoptError, Result};
use crate::host::Api;

/// How long tasks may take to start elsewhere, or a node to return, before the command stops.
pub(super) const WAIT_TIMEOUT: Duration = Duration::from_secs(300);
/// How long the managers may take to accept a change: with dockerd's, an election takes 20 s.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Polls until `missing` returns `None`. Errors are retried, since they occur during an election.
pub(crate) fn wait_for(what: &str, missing: impl FnMut() -> Result<Option<String>>) -> Result<()> {
    let waited = wait_within(WAIT_TIMEOUT, what, missing);
    waited.map_err(|error| AdoptError::Refused(format!("{error}; run the command again to resume")))
}

pub(super) fn wait_within(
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

/// Edits one of the `nodes` or `services`, unless it is gone. Retries, because an election may be under way and others may update it.
pub(super) fn update_spec(
    engine: &Api,
    kind: &str,
    id: &str,
    edit: impl Fn(&mut Value),
) -> Result<()> {
    wait_within(
        CHANGE_TIMEOUT,
        &format!("the update of {kind}/{id}"),
        || {
            let Some(object) = engine.find(&format!("/{kind}/{id}"))? else {
                return Ok(None);
            };
            let mut spec = object["Spec"].clone();
            edit(&mut spec);
            if spec != object["Spec"] {
                let version = &object["Version"]["Index"];
                engine.post(&format!("/{kind}/{id}/update?version={version}"), &spec)?;
            }
            Ok(None)
        },
    )
}
