//! What a recovery has to know about a node, gathered while the swarm still has it.

use skep_lease::{ReplicaSet, VolumeRecord as _};
use skep_manager::local_data::{Claim, DataSlot, Inventory, Replacement, is_group};
use skep_manager::volumes::replicated::host;
use skep_objects::BACKUP_LABEL;
use skep_objects::problems::{Level, Problem};
use skep_objects::recovery::{LostNode, ReplacementState};
use skep_objects::swarmkit::{Node, NodeRole};
use skep_store::records::{Record as _, UnreadableRecord};
use skep_store::{StoreObject as _, View};

use crate::deployed::DeployedVolume;

/// `is_from_backup` says that `view` is a swarm backup, all of whose nodes are lost.
pub fn describe(
    view: &View,
    node: &Node,
    is_from_backup: bool,
) -> Result<LostNode, UnreadableRecord> {
    let spec = node.spec.clone().unwrap_or_default();
    let annotations = spec.annotations.clone().unwrap_or_default();
    let mut lost = LostNode {
        id: node.id.clone(),
        hostname: host(node).to_owned(),
        is_manager: spec.desired_role() == NodeRole::Manager,
        name: annotations.name,
        labels: annotations.labels,
        is_from_backup,
        ..LostNode::default()
    };
    for claim in Claim::all(view) {
        let claim = claim?;
        let Some(slot) = slot_with_data(view, &claim) else {
            continue;
        };
        if claim.node == node.id {
            lost.data.insert(claim.source);
        } else if claim.left_on.contains_key(&node.id) && !is_from_backup {
            lost.data.insert(claim.source.clone());
            lost.started_without.insert(claim.source, slot.name());
        }
    }
    let inventory = Inventory::of(view, &node.id)?;
    for name in inventory.map(|it| it.volumes).unwrap_or_default() {
        // If a slot has its data under this name, any other node's volume is a copy that it has left behind.
        let is_data = |claim: &Claim| {
            view.node(&claim.node).is_some() && slot_with_data(view, claim).is_some()
        };
        if lost.data.contains(&name) || Claim::on(view, &name)?.iter().any(is_data) {
            continue;
        }
        let labels = DeployedVolume::of(view, &name).labels();
        if labels.keys().any(|label| label.starts_with(BACKUP_LABEL)) {
            lost.backed_up.insert(name);
        }
    }
    for volume in view.volumes() {
        let is_here = ReplicaSet::of(volume)?.is_some_and(|replicas| {
            // Of a swarm's nodes only one gets the backup.
            replicas.primary() == Some(&node.id) || !is_from_backup && replicas.has(&node.id)
        });
        if is_here {
            lost.replicated.insert(volume.name().to_owned());
        }
    }
    Ok(lost)
}

/// The claims of the slots that wait for data of this node.
pub fn waiting_claims(view: &View, node: &LostNode) -> Result<Vec<Claim>, UnreadableRecord> {
    let mut claims = Vec::new();
    for source in &node.data {
        claims.extend(Claim::on(view, source)?);
    }
    claims.retain(|claim| claim.node == node.id && slot_with_data(view, claim).is_some());
    Ok(claims)
}

/// A recovery whose client has stopped leaves a paused node behind. Nothing tells that from one that is still running.
pub(super) fn problems(view: &View) -> Vec<Problem> {
    let all = Replacement::all(view).flatten().map(|record| record.0);
    let problem = |node: LostNode| Problem {
        level: Level::Odd,
        check: "nodes".to_owned(),
        text: format!(
            "The replacement of the node {} is not finished",
            node.hostname
        ),
        why: "its successor gets no tasks until then".to_owned(),
        advice: if node.is_from_backup {
            "unless it is still running, repeat `skep swarm restore`".to_owned()
        } else {
            format!(
                "unless it is still running, repeat `skep node replace {} ssh://HOST`",
                node.hostname
            )
        },
        ..Problem::default()
    };
    all.filter(|node| node.state == ReplacementState::Begun)
        .map(problem)
        .collect()
}

/// The claim's slot, if a service still has it, and the claim is on its data.
fn slot_with_data(view: &View, claim: &Claim) -> Option<DataSlot> {
    let slot = DataSlot::of_claim(view, claim)?;
    let is_data = slot.use_of(&claim.source)?.is_data() && !is_group(&claim.source);
    is_data.then_some(slot)
}
