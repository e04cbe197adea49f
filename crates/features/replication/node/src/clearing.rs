//! Has a silent standby cleared from the lease without the agent's session.
//!
//! If the standby is a manager, the session may run through it. The agent notices that too late for the lease.

use std::sync::Arc;
use std::time::Duration;

use skep_lease::messages::{LEASE_HEADER, NodeMessage};
use skep_lease::{LEASE_DURATION, Lease, Request};
use skep_rpc::skep_v1::copies_client::CopiesClient;
use tracing::debug;

use super::volume::Volume;

/// How long the same request in the session may take.
const SESSION_TIMEOUT: Duration = Duration::from_millis(200);

/// Asks a manager other than `standby`, unless the lease changes soon. Does not wait.
pub(super) fn start(volume: &Arc<Volume>, standby: String) {
    let epoch = |volume: &Volume| volume.state.lock().lease_state.lease().map(|it| it.epoch);
    let (own, before) = (Arc::clone(volume), epoch(volume));
    // The caller repeats its request.
    let _ = volume.context.spawn("volume clearing", move || {
        std::thread::sleep(SESSION_TIMEOUT);
        if epoch(&own) != before {
            return;
        }
        let asking = tokio::time::timeout(LEASE_DURATION, ask(&own, &standby));
        let answer = own
            .context
            .runtime
            .block_on(own.stop.run_until_cancelled(asking));
        // Any other lease needs the rest of its assignment.
        let is_cleared = |it: &Lease| it.primary == own.context.node && it.standby.is_none();
        match answer {
            Some(Ok(Some(lease))) if is_cleared(&lease) => {
                let mut state = own.state.lock();
                state.lease_state.learn(&lease);
                // If it fails, the lease's thread tries again and says why.
                let _ = own.save(&mut state);
                state.update_watchdog();
                own.notify.notify_all();
            }
            _ => debug!(volume.name = %own.name, "direct lease request failed"),
        }
    });
}

async fn ask(volume: &Volume, standby: &str) -> Option<Lease> {
    let context = &volume.context;
    let managers = context.remotes.peers();
    let lost = managers.iter().find(|it| it.node_id == standby)?;
    let other = context.remotes.pick(&[&lost.addr])?;
    let channel = skep_rpc::connect(&other.addr, &context.identity)
        .await
        .ok()?;
    let message = NodeMessage::Change {
        volume: volume.id.clone(),
        request: Request::ClearStandby,
        snapshot_time: None,
    };
    let answer = CopiesClient::new(channel)
        .tell(serde_json::to_vec(&message).ok()?)
        .await
        .ok()?;
    serde_json::from_slice(&answer.metadata().get_bin(LEASE_HEADER)?.to_bytes().ok()?).ok()
}
