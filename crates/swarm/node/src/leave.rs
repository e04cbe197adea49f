//! `swarm leave`, and the warnings for a user who wants a manager to leave.

use std::time::Duration;

use skep_objects::swarmkit::NodeRole;
use skep_rpc::NodeIdentity;
use tracing::{info, warn};

use crate::error::SwarmError;
use crate::info::{nodes, reachability};
use crate::manager::RunningManager;
use crate::membership::MembershipState;
use crate::swarm_node::SwarmNode;

const DEMOTION_TIMEOUT: Duration = Duration::from_secs(5);

const ATTEMPT: &str = "This node is a manager. ";
const LAST: &str =
    "It is the last one, so leaving deletes the swarm. To leave anyway, add `--force`.";
const MAY_LOSE: &str = "The swarm may lose its quorum without it. ";
const ONLY_WAY: &str = "Demote it first, or add `--force` to leave anyway. A swarm that has lost its quorum needs `swarm init --force-new-cluster`.";

impl SwarmNode {
    /// Leaves the swarm: tasks end, and the node forgets that it was a member.
    pub async fn leave(&self, force: bool) -> Result<(), SwarmError> {
        let _change = self.inner.change.lock().await;
        // It may be a manager.
        if !force && let Some(error) = self.membership().missing_address() {
            let text = format!("{error}. Use `--force` to leave the swarm.");
            return Err(SwarmError::LeaveRefused(text));
        }
        let (identity, manager) = match &*self.membership() {
            MembershipState::Inactive => return Err(SwarmError::NotMember),
            MembershipState::Locked if !force => return Err(SwarmError::LeaveLocked),
            MembershipState::Locked | MembershipState::Broken(..) => (None, None),
            MembershipState::Member(member) => (
                member.status.borrow().identity.clone(),
                member.manager.borrow().clone(),
            ),
        };
        // A demoted node ends its manager before it has a worker's certificate.
        let timeout = if manager.is_some() {
            Duration::ZERO
        } else {
            DEMOTION_TIMEOUT
        };
        if !force
            && let Some(identity) = identity
            && !is_worker_within(&identity, timeout).await
        {
            return Err(refuse(manager.as_deref()).await);
        }
        self.erase().await;
        info!("this node has left the swarm");
        Ok(())
    }

    /// Ends the membership and removes its state.
    pub(crate) async fn erase(&self) {
        let old = std::mem::replace(
            &mut *self.inner.membership.write(),
            MembershipState::Inactive,
        );
        if let MembershipState::Member(member) = old {
            member.leave().await;
        } else {
            self.inner
                .config
                .executor
                .retain_tasks(&Default::default())
                .await;
        }
        self.inner
            .config
            .managers
            .forget(self.inner.config.state_dir.clone())
            .await;
        if let Err(error) = self.inner.config.host.set_swarm(None).await {
            warn!(%error, "removing the networks of the swarm that was left failed");
        }
        if let Err(error) = self.inner.dir.clear() {
            warn!(%error, "removing the state of the swarm that was left from disk failed");
        }
    }
}

async fn is_worker_within(identity: &NodeIdentity, timeout: Duration) -> bool {
    let mut credentials = identity.watch();
    let worker = credentials.wait_for(|it| it.certificate().role() != NodeRole::Manager);
    matches!(tokio::time::timeout(timeout, worker).await, Ok(Ok(_)))
}

/// The error for a manager, with what its leaving would mean.
async fn refuse(manager: Option<&dyn RunningManager>) -> SwarmError {
    let counts = match manager {
        Some(manager) => nodes(&*manager.control())
            .await
            .ok()
            .as_deref()
            .map(reachability),
        None => None,
    };
    SwarmError::LeaveRefused(refusal(counts))
}

/// The text, by how many managers answer and how many do not.
fn refusal(counts: Option<(usize, usize)>) -> String {
    let consequence = match counts {
        Some((1, 0)) => return format!("{ATTEMPT}{LAST}"),
        Some((up, down)) if up <= down + 2 => format!(
            "Without it, {} of {} managers are reachable, which is no quorum. ",
            up.saturating_sub(1),
            up + down
        ),
        Some(_) => String::new(),
        None => MAY_LOSE.to_owned(),
    };
    format!("{ATTEMPT}{consequence}{ONLY_WAY}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(counts: Option<(usize, usize)>, part: &str) {
        let text = refusal(counts);
        assert!(text.starts_with(ATTEMPT) && text.contains(part), "{text}");
    }

    #[test]
    fn the_consequence_is_reported() {
        check(Some((1, 0)), "leaving deletes the swarm");
        check(Some((2, 0)), "1 of 2 managers");
        check(Some((2, 1)), "1 of 3 managers");
        check(None, "may lose its quorum");
        check(Some((3, 0)), "manager. Demote it first");
    }
}
