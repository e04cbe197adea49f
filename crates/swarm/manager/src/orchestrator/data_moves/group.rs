//! The slots that have to move together because they share data, and the node that can take them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use skep_objects::capabilities::Capability;
use skep_objects::ids::new_id;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::{Node, Service};
use skep_objects::volume_moves::Phase;
use skep_store::records::Record as _;
use skep_store::{StoreObject as _, View};

use crate::data_location::claim::Claim;
use crate::data_location::data_move::DataMove;
use crate::data_location::inventory::{Inventory, NodeVolume};
use crate::data_location::names::{Read, describe, hostname, is_path};
use crate::data_location::search::tasks_with;
use crate::data_location::slot::DataSlot;
use crate::orchestrator::service::{self, availability, is_down, meets_constraints};
use crate::scheduler::filter::{Refusals, Requirements};
use crate::scheduler::nodes::Cluster;
use crate::transitions::is_live;
use crate::volumes::replicated::{architecture, host};

#[derive(Debug)]
pub struct Group {
    pub from: String,
    /// By service id and slot number.
    pub slots: BTreeMap<(String, u64), DataSlot>,
    pub sources: BTreeSet<String>,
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
            claims: Vec::new(),
            occupied: BTreeMap::new(),
        };
        while let Some(slot) = open.pop() {
            let key = (slot.service.id.clone(), slot.number);
            let mut claims = slot.claims(view)?;
            claims.retain(|(_, it)| it.node == from);
            if claims.is_empty() || group.slots.contains_key(&key) {
                continue;
            }
            for (data, claim) in claims {
                for node in claim.left_on.keys() {
                    let why = format!(
                        "it has {}, which {} has started without",
                        describe(&data.source),
                        slot.name()
                    );
                    group.occupied.insert(node.clone(), why);
                }
                let is_new = group.sources.insert(data.source.clone());
                if is_path(&data.source) && !data.is_required {
                    group.claims.push(claim);
                } else if is_new {
                    open.extend(group.add_claims(view, &data.source)?);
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

    /// Whether a drain or a constraint sends one of the slots to another node. Without such a node its task stops and
    /// waits, as in Docker.
    pub fn must_leave(&self, view: &View) -> bool {
        self.slots.values().any(|slot| {
            let needs = requirements_of(&slot.service);
            let accepts = |it: &Arc<Node>| {
                availability(it) == Availability::Active && needs.kind.refusal(it).is_none()
            };
            is_excluded(view, slot, &self.from) && view.nodes().any(accepts)
        })
    }

    /// Why the data cannot be copied to any node.
    pub fn source_obstacle(&self, view: &View) -> Option<String> {
        let mut uses = self.slots.values().flat_map(|it| &it.uses);
        if let Some(data) = uses.find(|it| it.is_required && is_path(&it.source)) {
            return Some(format!("{} is never copied", describe(&data.source)));
        }
        if let Some(name) = self.sources.iter().find(|it| it.contains("{{")) {
            return Some(format!("the name {name} depends on the node"));
        }
        let name = self
            .claims
            .first()
            .map_or(hostname(view, &self.from), |it| &it.hostname);
        match view.node(&self.from) {
            None => Some(format!("{name} was removed")),
            Some(node) if is_down(node) => Some(format!("{name} is down")),
            Some(node) if !node.supports(Capability::LocalData) => {
                Some(format!("{name} runs dockerd or an older skep"))
            }
            Some(_) => None,
        }
    }

    /// Why the tasks cannot run on a node.
    pub fn refusal(&self, view: &View, node: &Arc<Node>) -> Option<String> {
        if is_down(node) || availability(node) != Availability::Active {
            return Some("it is down, drained or paused".to_owned());
        }
        let mut cluster = Cluster::default();
        let at = cluster.set_node(Arc::clone(node));
        view.tasks_by_node(&node.id)
            .for_each(|it| cluster.apply_task(it));
        for slot in self.slots.values() {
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
        let is_about = |it: &DataMove| it.volumes().any(|it| self.sources.contains(it));
        let is_busy = DataMove::leaving(view, &node.id).map_or(true, |it| it.iter().any(is_about));
        is_busy.then(|| "an earlier move from there has not ended".to_owned())
    }

    /// Why the tasks cannot run on a node, or the data cannot be copied there.
    pub fn target_obstacle(&self, view: &View, node: &Arc<Node>) -> Option<String> {
        let volumes = || self.sources.iter().filter(|it| !is_path(it));
        let is_rival = |it: DataMove| {
            it.to == node.id
                && it.from != self.from
                && !matches!(it.phase, Phase::Failed | Phase::Committed)
                && volumes().any(|name| it.sources.contains(name))
        };
        let is_used = || {
            volumes().any(|it| tasks_with(view, it, &node.id).next().is_some())
                || DataMove::all(view).any(|it| it.map_or(true, is_rival))
        };
        let can_receive = node.supports(Capability::LocalData)
            && matches!(Inventory::of(view, &node.id), Ok(Some(_)));
        self.refusal(view, node)
            .or_else(|| self.occupied.get(&node.id).cloned())
            .or_else(|| (!can_receive).then(|| "it runs dockerd or an older skep".to_owned()))
            .or_else(|| {
                is_used().then(|| "another task uses a volume of the same name there".to_owned())
            })
    }

    /// The node with the fewest tasks among those that can take the data. `failed` is the last choice.
    pub fn choose_target(&self, view: &View, failed: &str) -> Result<String, String> {
        self.source_obstacle(view).map_or(Ok(()), Err)?;
        let own = view.node(&self.from).map(|it| architecture(it));
        let mut nodes: Vec<_> = view.nodes().filter(|it| it.id != self.from).collect();
        nodes.sort_by_cached_key(|node| {
            let has_copy = self
                .sources
                .iter()
                .any(|it| NodeVolume::is_on(view, it, &node.id));
            let tasks = view.tasks_by_node(&node.id).filter(|it| is_live(it));
            (node.id == failed, has_copy, tasks.count())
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
        Err(format!("no node can take it ({})", first.join("; ")))
    }

    /// A first attempt. Without a target it has failed already.
    pub fn new_move(&self, target: Result<String, String>, now: i64) -> DataMove {
        DataMove {
            id: new_id(),
            from: self.from.clone(),
            sources: self.sources.clone(),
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

/// Whether the slot needs its data, and may not run on that node.
pub fn is_excluded(view: &View, slot: &DataSlot, node: &str) -> bool {
    let excludes = |node: &Arc<Node>| {
        availability(node) == Availability::Drain
            || !meets_constraints(node, &service::task_spec(&slot.service))
    };
    slot.uses.iter().any(|it| it.is_required)
        && view.node(node).is_some_and(excludes)
        && slot.is_wanted(view)
}

fn requirements_of(service: &Service) -> Requirements {
    let endpoint = service.spec.as_ref().and_then(|it| it.endpoint.as_ref());
    let ports = endpoint.into_iter().flat_map(|it| &it.ports);
    Requirements::of(&service::task_spec(service), ports, std::iter::empty())
}
