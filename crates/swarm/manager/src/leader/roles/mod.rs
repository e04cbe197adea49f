//! Changes the nodes' roles to what users ask for.
//!
//! A promoted node gets its role at once. Its next certificate then makes it a manager, and it
//! joins raft by itself. A demoted node first leaves raft and then loses its role. In the other
//! order raft would have a member that counts for the quorum and never responds.
//!
//! Users may change their mind at any time. Each step depends only on the desired and the current
//! role, not on earlier steps.

use std::{sync::Arc, time::Duration};

use skep_objects::swarmkit::{Node, NodeRole, NodeSpec};
use skep_store::raft::Membership;
use skep_store::{CommitError, Event, Object, Store, Tx, TxError, UpdateError, View, Watch};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::control::{Member, Members};
use crate::retry;

/// Pause before unfinished steps are tried again.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// Access to raft's membership that can remove a member.
#[skep_async_trait::async_trait]
pub trait MembershipControl: Members {
    /// Removes a member. A leader that removes itself first hands over leadership.
    async fn remove(&self, raft_id: u64) -> Result<(), String>;

    /// Signals each change of the membership.
    fn changes(&self) -> watch::Receiver<Membership>;
}

/// A step towards the desired roles.
#[derive(Debug, PartialEq)]
pub enum Step {
    /// Give the node this role.
    SetRole(String, NodeRole),
    /// Remove the member from raft.
    Leave(Member),
    /// Wait, because the quorum would be lost without this member.
    Wait(Member),
}

/// Plans all steps that are possible now.
pub fn plan(view: &View, members: &dyn Members) -> Vec<Step> {
    let all = members.all();
    let mut steps = Vec::new();
    for node in view.nodes() {
        let Some(desired) = node.spec.as_ref().map(NodeSpec::desired_role) else {
            continue;
        };
        let member = all.iter().find(|member| member.node_id == node.id);
        match (desired, member) {
            // The node may have its worker role already, if it joined raft while the role was
            // written.
            (NodeRole::Worker, Some(member)) => steps.push(leave(members, member)),
            _ if desired != node.role() => steps.push(Step::SetRole(node.id.clone(), desired)),
            _ => {}
        }
    }
    let strangers = all
        .iter()
        .filter(|member| view.node(&member.node_id).is_none());
    steps.extend(strangers.map(|member| leave(members, member)));
    steps
}

fn leave(members: &dyn Members, member: &Member) -> Step {
    if members.can_remove(member.raft_id) {
        Step::Leave(member.clone())
    } else {
        Step::Wait(member.clone())
    }
}

/// Gives a node its role, if users still want it.
pub fn set_role(tx: &mut Tx, id: &str, role: NodeRole) -> Result<(), TxError> {
    let wanted = tx
        .node(id)
        .and_then(|node| node.spec.as_ref().map(NodeSpec::desired_role));
    if wanted == Some(role) {
        tx.edit_node(id, |node| node.role = role.into())?;
    }
    Ok(())
}

/// Runs until `stop` is cancelled or the store stops.
pub async fn run(store: Store, quorum: Arc<dyn MembershipControl>, stop: CancellationToken) {
    let (view, mut watch) = store.watch();
    let mut members = quorum.changes();
    let mut pending = true;
    let mut view = view;
    let mut backoff = retry::backoff();
    loop {
        if pending {
            match work(&store, &view, &*quorum).await {
                Ok(left) => {
                    pending = left;
                    backoff.reset();
                }
                Err(error) => {
                    info!(%error, "storing node roles failed, retrying");
                    if !retry::wait_for_retry(&error, &mut backoff, &stop).await {
                        return;
                    }
                    view = store.view();
                    continue;
                }
            }
        }
        tokio::select! {
            () = stop.cancelled() => return,
            changed = roles_changed(&mut watch) => match changed {
                Some(()) => pending = true,
                None => return,
            },
            Ok(()) = members.changed() => pending = true,
            () = tokio::time::sleep(RETRY_PAUSE), if pending => {}
        }
        view = store.view();
    }
}

/// Executes the steps. Returns whether some must be tried again.
async fn work(
    store: &Store,
    view: &View,
    quorum: &dyn MembershipControl,
) -> Result<bool, CommitError> {
    let mut left = false;
    for step in plan(view, quorum) {
        match step {
            Step::SetRole(id, role) => match store.update(|tx| set_role(tx, &id, role)).await {
                Ok(()) => info!(node.id = id, ?role, "node role changed"),
                Err(
                    error @ (UpdateError::Refused(_)
                    | UpdateError::Commit(CommitError::TooLarge { .. })),
                ) => {
                    left = true;
                    warn!(node.id = id, %error, "storing a node role failed");
                }
                Err(UpdateError::Commit(error)) => return Err(error),
            },
            Step::Leave(member) => {
                left = true;
                if let Err(error) = quorum.remove(member.raft_id).await {
                    warn!(
                        node.id = member.node_id,
                        error, "removing a demoted manager from the quorum failed"
                    );
                }
            }
            Step::Wait(member) => {
                left = true;
                warn!(
                    node.id = member.node_id,
                    "demoted manager stays in the quorum, which would lose its majority without it"
                );
            }
        }
    }
    // The next round follows at once, and gives the removed member its role.
    if left
        && plan(&store.view(), quorum)
            .iter()
            .any(|step| matches!(step, Step::SetRole(..)))
    {
        return Box::pin(work(store, &store.view(), quorum)).await;
    }
    Ok(left)
}

/// Waits until a node is created or removed, or its desired role changes.
async fn roles_changed(watch: &mut Watch) -> Option<()> {
    let differs = |node: &Node| {
        node.spec
            .as_ref()
            .is_some_and(|spec| spec.desired_role != node.role)
    };
    loop {
        match watch.recv().await? {
            Event::Created(Object::Node(node))
            | Event::Updated {
                new: Object::Node(node),
                ..
            } if differs(&node) => return Some(()),
            Event::Removed(Object::Node(_)) => return Some(()),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests;
