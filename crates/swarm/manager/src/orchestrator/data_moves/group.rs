//! The slots that have to move together because they share data, and the node that can take them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use skep_objects::ids::new_id;
use skep_objects::local_data::kind::MountKind;
use skep_objects::local_data::storage::Storage;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::{Node, Task};
use skep_objects::volume_moves::Phase;
use skep_store::records::Record as _;
use skep_store::{StoreObject as _, View};

use super::exclusion::{Exclusion, exclusion, requirements_of};
use crate::data_location::claim::Claim;
use crate::data_location::data_move::DataMove;
use crate::data_location::inventory::{Inventory, NodeVolume};
use crate::data_location::mounts::DataUse;
use crate::data_location::names::{Read, describe, hostname, is_group};
use crate::data_location::search::tasks_with;
use crate::data_location::slot::DataSlot;
use crate::orchestrator::service::{availability, is_down};
use crate::scheduler::filter::Refusals;
use crate::scheduler::nodes::Cluster;
use crate::scheduler::stacks::{StackRecord, home};
use crate::transitions::is_live;
use crate::volumes::replicated::{architecture, host};

#[derive(Debug)]
pub struct Group {
    pub from: String,
    /// By service id and slot number.
    pub slots: BTreeMap<(String, u64), DataSlot>,
    pub sources: BTreeSet<String>,
    /// See [`DataMove::uncopied`].
    uncopied: BTreeSet<String>,
    /// Including those of removed services, which follow the data too.
    pub claims: Vec<Claim>,
    /// Nodes whose data a copy must not replace, with the reason.
    occupied: BTreeMap<String, String>,
}

impl Group {
    /// These slots, and all others that use any of their data on the node.
    pub fn of(view: &View, mut open: Vec<DataSlot>, from: &str) -> Read<Self> {
        let mut group = Self {
            from: from.to_owned(),
            slots: BTreeMap::new(),
            sources: BTreeSet::new(),
            uncopied: BTreeSet::new(),
            claims: Vec::new(),
            occupied: BTreeMap::new(),
        };
        let moves_data = open.iter().any(DataSlot::has_data);
        while let Some(slot) = open.pop() {
            let key = (slot.service.id.clone(), slot.number);
            let mut claims = slot.claims(view)?;
            claims.retain(|(_, it)| it.node == from);
            if claims.is_empty() || group.slots.contains_key(&key) {
                continue;
            }
            for (data, claim) in claims {
                let source = &data.source;
                let is_new = group.sources.insert(source.clone());
                // A cache that each replica has must not keep the data from moving.
                let stays = !data.is_data()
                    && (data.is_host_path || moves_data && is_common(view, &slot, source, from)?);
                if stays || data.is_host_path || is_group(source) {
                    group.uncopied.insert(source.clone());
                }
                if stays {
                    group.claims.push(claim);
                    continue;
                }
                for node in claim.left_on.keys() {
                    if NodeVolume::is_on(view, source, node) {
                        let why = format!(
                            "it has {}, which {} has started without",
                            describe(source),
                            slot.name()
                        );
                        group.occupied.insert(node.clone(), why);
                    }
                }
                if is_new {
                    open.extend(group.add_claims(view, source)?);
                }
            }
            group.slots.insert(key, slot);
        }
        Ok(group)
    }

    /// Returns the users of the source on this group's node.
    fn add_claims(&mut self, view: &View, source: &str) -> Read<Vec<DataSlot>> {
        let mut users = Vec::new();
        for claim in Claim::on(view, source)?
            .into_iter()
            .filter_map(|it| it.effective(view))
        {
            let user = DataSlot::of_claim(view, &claim);
            if claim.node == self.from {
                users.extend(user);
                self.claims.push(claim);
            } else if user.is_some()
                || claim.slot == 1 && NodeVolume::is_on(view, source, &claim.node)
            {
                let why = format!("{} has its own {} there", claim.service, describe(source));
                self.occupied.insert(claim.node, why);
            }
        }
        Ok(users)
    }

    /// The volumes that a move copies.
    pub fn volumes(&self) -> impl Iterator<Item = &String> {
        self.sources.difference(&self.uncopied)
    }

    /// Whether one of the slots has to leave the node. If no other node could help, a task that is not being updated
    /// stops or stays pending, as in Docker.
    pub fn must_leave(&self, view: &View) -> bool {
        self.slots
            .values()
            .any(|slot| match exclusion(view, slot, &self.from) {
                None => false,
                Some(Exclusion::Drain | Exclusion::Update) => true,
                Some(Exclusion::Room) => self.choose_target(view, "").is_ok(),
                Some(Exclusion::Constraint) => {
                    let needs = requirements_of(&slot.service);
                    view.nodes().any(|node| {
                        availability(node) == Availability::Active
                            && needs.kind.refusal(node).is_none()
                    })
                }
            })
    }

    /// Whether a drain stops the tasks if their data cannot be moved.
    pub fn yields_to_drain(&self, view: &View) -> bool {
        let is_drained = view
            .node(&self.from)
            .is_some_and(|node| availability(node) == Availability::Drain);
        is_drained && self.fixed_data().is_none()
    }

    fn fixed_data(&self) -> Option<&DataUse> {
        let mut uses = self.slots.values().flat_map(|slot| &slot.uses);
        uses.find(|data| data.kind == MountKind::Fixed)
    }

    /// Whether what the managers know about the data is enough to begin a move.
    pub fn is_known(&self, view: &View) -> Read<bool> {
        let is_outdated =
            Inventory::of(view, &self.from)?.is_some_and(|inventory| inventory.is_outdated);
        Ok(!is_outdated && self.doubt().is_none())
    }

    /// Why the node may not have the data.
    fn doubt(&self) -> Option<String> {
        self.claims.iter().find_map(|claim| {
            let vanished = claim.vanished.map(|_| "has vanished");
            let rival = claim
                .rival
                .as_ref()
                .map(|_| "has changed on another node too");
            Some(format!(
                "{} {}",
                describe(&claim.source),
                vanished.or(rival)?
            ))
        })
    }

    /// Names data on another node for which a running task's successor may have to wait.
    fn missing_elsewhere(&self, view: &View) -> Option<String> {
        let is_running = |task: &Arc<Task>| is_live(task) && task.node_id == *self.from;
        let running = self.slots.values();
        let running = running.filter(|slot| slot.tasks(view).any(is_running));
        // `Group::of` has read these claims.
        let mut claims = running.flat_map(|slot| slot.claims(view).unwrap_or_default());
        let (_, claim) = claims.find(|(data, claim)| {
            let has_files = data.is_data() && !is_group(&data.source);
            has_files && claim.node != self.from && claim.is_missing(view)
        })?;
        let source = describe(&claim.source);
        Some(format!("{source} on {} is out of reach", claim.host(view)))
    }

    /// Why the data cannot be copied to any node.
    pub fn source_obstacle(&self, view: &View) -> Option<String> {
        if let Some(data) = self.fixed_data() {
            let advice = if data.is_shared {
                ""
            } else {
                " (if it has no data, set the service's label skep.data to an empty value)"
            };
            let source = describe(&data.source);
            return Some(format!(
                "{source} is fixed data, which is never copied{advice}"
            ));
        }
        if let Some(doubt) = self.doubt().or_else(|| self.missing_elsewhere(view)) {
            return Some(doubt);
        }
        if self.volumes().next().is_none() && !self.sources.iter().any(|source| is_group(source)) {
            return Some("it has only host paths, which are never copied".to_owned());
        }
        let name = self.claims.first().map_or_else(
            || hostname(view, &self.from).to_owned(),
            |claim| claim.host(view),
        );
        match view.node(&self.from) {
            None => Some(format!("{name} was removed")),
            Some(node) if is_down(node) => Some(format!("{name} is down")),
            Some(node) if !node.runs_skep() => Some(format!("{name} runs dockerd")),
            Some(_) => None,
        }
    }

    /// Why the tasks cannot run on a node.
    pub fn refusal(&self, view: &View, node: &Arc<Node>) -> Option<String> {
        lack_of_room(view, self.slots.values(), node).or_else(|| self.unfinished_move(view, node))
    }

    /// The node is about to set aside a volume of the same name.
    pub fn unfinished_move(&self, view: &View, node: &Node) -> Option<String> {
        let is_about = |it: &DataMove| it.volumes().any(|it| self.sources.contains(it));
        let is_busy = DataMove::leaving(view, &node.id).map_or(true, |it| it.iter().any(is_about));
        is_busy.then(|| "an earlier move from there has not ended".to_owned())
    }

    /// Why the tasks cannot run on a node, or the data cannot be copied there.
    pub fn target_obstacle(&self, view: &View, node: &Arc<Node>) -> Option<String> {
        let is_rival = |it: DataMove| {
            it.to == node.id
                && it.from != self.from
                && !matches!(it.phase, Phase::Failed | Phase::Committed)
                && self.volumes().any(|name| it.sources.contains(name))
        };
        let is_used = || {
            self.volumes()
                .any(|it| tasks_with(view, it, &node.id).next().is_some())
                || DataMove::all(view).any(|it| it.map_or(true, is_rival))
        };
        let can_receive = node.runs_skep() && matches!(Inventory::of(view, &node.id), Ok(Some(_)));
        let is_foreign = |volume: &&String| {
            NodeVolume::storage_on(view, volume, &node.id)
                .is_some_and(|storage| storage != Storage::Volume)
        };
        let foreign = self.volumes().find(is_foreign);
        self.refusal(view, node)
            .or_else(|| {
                foreign.map(|volume| format!("its volume {volume} is not in skep's own directory"))
            })
            .or_else(|| self.occupied.get(&node.id).cloned())
            .or_else(|| (!can_receive).then(|| "it runs dockerd".to_owned()))
            .or_else(|| {
                is_used().then(|| "another task uses a volume of the same name there".to_owned())
            })
    }

    /// Among the nodes that can take the data, the project's home or else the one with the fewest tasks. `failed` is the last choice.
    pub fn choose_target(&self, view: &View, failed: &str) -> Result<String, String> {
        self.source_obstacle(view).map_or(Ok(()), Err)?;
        let own = view.node(&self.from).map(|it| architecture(it));
        let mut nodes: Vec<_> = view.nodes().filter(|it| it.id != self.from).collect();
        let mut slots = self.slots.values();
        let project = slots.find_map(|slot| StackRecord::of_project(view, &slot.service));
        let home = project.and_then(|stack| home(view, &stack));
        nodes.sort_by_cached_key(|node| {
            let has_copy = self
                .sources
                .iter()
                .any(|it| NodeVolume::is_on(view, it, &node.id));
            let tasks = view.tasks_by_node(&node.id).filter(|it| is_live(it));
            let is_home = home.as_ref() == Some(&node.id);
            (node.id == failed, !is_home, has_copy, tasks.count())
        });
        let mut reasons = Vec::new();
        for node in nodes {
            // The files of a database may depend on it.
            let differs =
                (Some(architecture(node)) != own).then(|| "it has another architecture".to_owned());
            match self.target_obstacle(view, node).or(differs) {
                Some(why) => reasons.push((
                    self.refusal(view, node).is_some(),
                    format!("{}: {why}", host(node)),
                )),
                None => return Ok(node.id.clone()),
            }
        }
        reasons.sort();
        let first: Vec<_> = reasons.into_iter().take(3).map(|it| it.1).collect();
        if first.is_empty() {
            return Err("the swarm has no other node".to_owned());
        }
        Err(format!("no node can take it ({})", first.join("; ")))
    }

    /// The move that a drain or the services' specs call for.
    pub fn needed_move(&self, view: &View, now: i64) -> Read<Option<DataMove>> {
        let is_up = view.node(&self.from).is_some_and(|node| !is_down(node));
        if !is_up || !self.is_known(view)? || !self.must_leave(view) {
            return Ok(None);
        }
        let mut moving = self.new_move(self.choose_target(view, ""), now);
        moving.stops_tasks = moving.has_failed() && self.yields_to_drain(view);
        Ok(Some(moving))
    }

    /// A first attempt. Without a target it has failed already.
    pub fn new_move(&self, target: Result<String, String>, now: i64) -> DataMove {
        DataMove {
            id: new_id(),
            from: self.from.clone(),
            sources: self.sources.clone(),
            uncopied: self.uncopied.clone(),
            slots: self.slots.keys().cloned().collect(),
            phase: if target.is_ok() {
                Phase::Copying
            } else {
                Phase::Failed
            },
            last_failure: target.clone().err().unwrap_or_default(),
            to: target.unwrap_or_default(),
            changed: now,
            ..DataMove::default()
        }
    }
}

/// Why the next tasks of these slots cannot all run on a node.
pub fn lack_of_room<'a>(
    view: &View,
    slots: impl IntoIterator<Item = &'a DataSlot>,
    node: &Arc<Node>,
) -> Option<String> {
    if is_down(node) || availability(node) != Availability::Active {
        return Some("it is down, drained or paused".to_owned());
    }
    let mut cluster = Cluster::default();
    let at = cluster.set_node(Arc::clone(node));
    view.tasks_by_node(&node.id)
        .for_each(|it| cluster.apply_task(it));
    for slot in slots {
        let needs = requirements_of(&slot.service);
        let index = cluster.service_index(&slot.service.id);
        let (state, here) = (cluster.node(at)?, cluster.tasks_of(index, at));
        if let Some(refusal) = needs
            .kind
            .refusal(node)
            .or(needs.refusal_by_others(state, here))
        {
            let mut refusals = Refusals::of(&needs);
            refusals.add(refusal);
            return Some(format!(
                "{} cannot run there ({})",
                slot.service.name(),
                refusals.explain()
            ));
        }
        cluster.place(&new_id(), index, at, &Arc::new(needs.demand));
    }
    None
}

/// Whether other slots have a preferred volume too, and it is the data of none on this node.
fn is_common(view: &View, slot: &DataSlot, source: &str, node: &str) -> Read<bool> {
    let mut has_others = false;
    for claim in Claim::on(view, source)? {
        let Some(user) = DataSlot::of_claim(view, &claim) else {
            continue;
        };
        if claim.node == node && user.use_of(source).is_some_and(DataUse::is_data) {
            return Ok(false);
        }
        has_others |= user.service.id != slot.service.id || user.number != slot.number;
    }
    Ok(has_others)
}
