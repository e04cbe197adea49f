//! Makes a task wait for the nodes that have yet to say whether they have its data.

use std::sync::Arc;
use std::time::Duration;

use prost_types::Timestamp;
use skep_objects::swarmkit::{Node, Task, node_status::State};
use skep_store::records::NamedRecord as _;
use skep_store::{StoreObject as _, Tx, TxError, View};

use super::claim::Claim;
use super::doubt::is_in_doubt;
use super::inventory::{Inventory, PathSearch};
use super::mounts::DataUse;
use super::names::{Read, hostname, is_group, is_path};
use super::slot::{DataSlot, wait_for_data};
use crate::clock::Moment;
use crate::volumes::replicated::state;

/// How long a new task waits for nodes to say what they have. Data that they report later becomes a problem.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// The same for a path after a restore, when the nodes first have to find the managers.
const RESTORED_SEARCH_TIMEOUT: Duration = Duration::from_secs(55);

/// Why a task waits, if that is worth saying, and at most for how long. A node that has never reported is waited for
/// briefly. One whose report is outdated counts as down.
pub(super) fn wait_for_reports(
    tx: &mut Tx,
    slot: &DataSlot,
    task: &Task,
    now: Moment,
) -> Result<Option<(String, Duration)>, TxError> {
    let age = now.since(&task.created_at().unwrap_or_default());
    let mut brief_wait = Duration::ZERO;
    for data in &slot.uses {
        let claim = slot.claim(tx, &data.source)?;
        let is_doubted = data.is_data()
            && claim
                .as_ref()
                .is_some_and(|claim| is_in_doubt(tx, slot, claim));
        // Without it, any node may have the data.
        let own = own_node(tx, claim.as_ref()).filter(|_| !is_doubted);
        if is_path(&data.source) {
            let is_replacement =
                own.is_some() && slot.tasks(tx).any(|task| !task.node_id.is_empty());
            let is_needed = is_doubted || data.is_created && !is_replacement;
            if is_needed && awaits_search(tx, slot, data)? {
                let timeout = if is_doubted {
                    RESTORED_SEARCH_TIMEOUT
                } else {
                    REPORT_TIMEOUT
                };
                brief_wait = brief_wait.max(timeout.saturating_sub(age));
            }
        } else if data.is_data() && !is_group(&data.source) {
            for node in silent_nodes(tx, own)? {
                brief_wait = brief_wait.max(REPORT_TIMEOUT.saturating_sub(age));
                let silence = now.since(&updated_at(node).unwrap_or_default());
                let left = time_after(wait_for_data(&slot.service), silence.min(age));
                if !left.is_zero() && Inventory::of(tx, &node.id)?.is_some() {
                    let why = format!(
                        "waiting for {} to report its volumes",
                        hostname(tx, &node.id)
                    );
                    return Ok(Some((why, left)));
                }
            }
        }
    }
    Ok((!brief_wait.is_zero()).then(|| (String::new(), brief_wait)))
}

/// The nodes that are up and have yet to report their volumes. If `own` is given, only that one counts.
fn silent_nodes<'a>(view: &'a View, own: Option<&'a Arc<Node>>) -> Read<Vec<&'a Arc<Node>>> {
    let others = view.nodes().take_while(|_| own.is_none());
    let mut silent = Vec::new();
    for node in own.into_iter().chain(others.filter(is_up)) {
        if Inventory::is_due(view, node)? {
            silent.push(node);
        }
    }
    Ok(silent)
}

/// The claim's node, if that is up and has the source.
fn own_node<'a>(view: &'a View, claim: Option<&Claim>) -> Option<&'a Arc<Node>> {
    let present = claim.filter(|claim| claim.vanished.is_none())?;
    view.node(&present.node).filter(is_up)
}

fn is_up(node: &&Arc<Node>) -> bool {
    state(node) != State::Down
}

pub(super) fn updated_at(node: &Node) -> Option<Timestamp> {
    node.meta.as_ref()?.updated_at
}

/// `never` stays `never`.
pub(super) fn time_after(limit: Duration, waited: Duration) -> Duration {
    if limit == Duration::MAX {
        return limit;
    }
    limit.saturating_sub(waited)
}

/// Whether a node that may have the path has yet to say so. Begins the search for it.
fn awaits_search(tx: &mut Tx, slot: &DataSlot, data: &DataUse) -> Result<bool, TxError> {
    let now = tx.now().seconds;
    let stored = PathSearch::of(tx, &data.source)?;
    // The directory may have been moved between two deployments.
    let deployed = slot.service.meta.as_ref().and_then(|it| it.created_at);
    let oldest =
        (now - PathSearch::VALID_SECONDS).max(deployed.unwrap_or_default().seconds.min(now));
    let search = stored
        .filter(|it| it.begun >= oldest)
        .unwrap_or_else(|| PathSearch::new(tx, &data.source, now));
    search.put(tx)?;
    Ok(search
        .pending
        .iter()
        .any(|it| tx.node(it).filter(is_up).is_some()))
}
