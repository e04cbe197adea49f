//! How long a task waits for data that is missing, and what it tells the operator.

use std::time::Duration;

use prost_types::Timestamp;
use skep_objects::swarmkit::Node;
use skep_objects::swarmkit::node_spec::Availability;
use skep_store::View;

use super::claim::Claim;
use super::data_move::DataMove;
use super::doubt::open_question;
use super::lost_node::Replacement;
use super::mounts::DataUse;
use super::names::{Read, argument_for, describe, is_group};
use super::reports::{time_after, updated_at};
use super::search::{Found, find};
use super::slot::{DataSlot, lost_after, wait_for_data};
use crate::clock::Moment;

/// Why the slot's next task would wait for data, and how to end that. `is_allowed` says whether a node meets its constraints.
pub fn awaited_data(
    view: &View,
    slot: &DataSlot,
    is_allowed: &dyn Fn(&Node) -> bool,
    now: Moment,
) -> Read<Option<String>> {
    for data in slot.uses.iter().filter(|data| data.is_data()) {
        let found = find(view, slot, data, is_allowed, now.timestamp().seconds)?;
        let (Found::Own(mut claim) | Found::Existing(mut claim)) = found else {
            continue;
        };
        if let Some(why) = open_question(view, slot, data, &mut claim)? {
            return Ok(Some(why));
        }
        if claim.is_missing(view) {
            let is_moving = DataMove::of(view, slot, &claim.node)?.is_some();
            if !time_left(view, slot, (data, &claim), is_moving, now)?.is_zero() {
                return Ok(Some(reason(view, slot, (data, &claim))));
            }
        }
    }
    Ok(None)
}

/// How much longer a task waits for data that has vanished, or whose node is down or was removed.
pub(super) fn time_left(
    view: &View,
    slot: &DataSlot,
    (data, claim): (&DataUse, &Claim),
    is_moving: bool,
    now: Moment,
) -> Read<Duration> {
    if is_group(&data.source) {
        return Ok(Duration::ZERO);
    }
    if data.is_data() && Replacement::exists_for(view, &claim.node) {
        return Ok(Duration::MAX);
    }
    let is_moving = is_moving && data.is_data();
    let mut limit = if data.is_data() {
        wait_for_data(&slot.service)
    } else {
        lost_after(view, &slot.service, false)
    };
    for (sharer, other) in sharers(view, data)? {
        if other.node == claim.node {
            limit = limit.max(wait_for_data(&sharer.service));
        }
    }
    let is_drained = |node: &Node| {
        let spec = node.spec.as_ref();
        spec.is_some_and(|spec| spec.availability() == Availability::Drain)
    };
    let stamp = |seconds| Timestamp { seconds, nanos: 0 };
    let since = match (claim.vanished, view.node(&claim.node)) {
        (Some(vanished), Some(_)) => Some(stamp(vanished)),
        // Draining a node that is down ends a wait that has a limit.
        (None, Some(node)) if is_drained(node) && !is_moving => None,
        (None, Some(node)) => updated_at(node),
        (_, None) => claim.restored.map(stamp),
    };
    let waited = since.map_or(Duration::MAX, |since| now.since(&since));
    Ok(time_after(limit, waited))
}

/// The slots that have to run on one node because of this source.
pub fn sharers(view: &View, data: &DataUse) -> Read<Vec<(DataSlot, Claim)>> {
    if !data.is_shared {
        return Ok(Vec::new());
    }
    let claims = Claim::on(view, &data.source)?.into_iter();
    Ok(claims
        .filter_map(|claim| Some((DataSlot::of_claim(view, &claim)?, claim)))
        .collect())
}

/// What a task that waits for missing data says.
pub(super) fn reason(view: &View, slot: &DataSlot, (data, claim): (&DataUse, &Claim)) -> String {
    let host = claim.host(view);
    let source = describe(&data.source);
    let cause = match (view.node(&claim.node), claim.vanished) {
        (None, _) => format!("{host}, which has {source} and was removed"),
        (Some(_), Some(_)) => format!("{source}, which has vanished from {host}"),
        (Some(_), None) => format!("{host}, which has {source} and is down"),
    };
    let is_down = claim.vanished.is_none() && view.node(&claim.node).is_some();
    let recovery = if is_down {
        let node = argument_for(view, &claim.node);
        format!("If the server is lost: skep node replace {node} ssh://HOST. ")
    } else if Replacement::exists_for(view, &claim.node) {
        let node = &claim.hostname;
        format!("To restore what has a backup, repeat: skep node replace {node} ssh://HOST. ")
    } else if data.is_host_path {
        String::new()
    } else {
        format!("If it has a backup: skep volume restore {}. ", claim.source)
    };
    format!("waiting for {cause}. {recovery}{}", way_out(view, slot))
}

/// How an operator ends the wait for a slot's data. If the rest of its data is within reach, the command names that node,
/// because any other would leave the rest behind too.
#[must_use]
pub fn way_out(view: &View, slot: &DataSlot) -> String {
    // The doctor lists unreadable records.
    let claims = slot.claims(view).unwrap_or_default();
    // A volume that the slot only reads may be another service's data.
    let is_data = |data: &DataUse, claim: &Claim| {
        let mut all = Claim::on(view, &data.source)
            .unwrap_or_default()
            .into_iter();
        data.is_data() || all.any(|other| other.is_data && other.node == claim.node)
    };
    let mut in_reach = claims.iter().filter(|(_, claim)| !claim.is_missing(view));
    let rest = in_reach.find(|(data, claim)| !is_group(&data.source) && is_data(data, claim));
    let node = rest.map_or("NODE", |(_, claim)| argument_for(view, &claim.node));
    let name = slot.name();
    format!("To start without that data: skep service move --no-copy {name} {node}")
}
