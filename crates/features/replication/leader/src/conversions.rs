//! Advances [conversions](skep_lease::conversion) by the reports of their nodes, and begins promotions.

use skep_lease::conversion::Promotion;
use skep_lease::plan::bump_epoch;
use skep_lease::{Conversion, ConversionKind, ConversionProgress, ReplicaSet, status};
use skep_manager::volumes::replicated as nodes;
use skep_objects::swarmkit::node_status::State;
use skep_store::{StoreObject as _, Tx, TxError, View};

use super::{ReplicatedVolumes, read, run};

/// What is due for one volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    Commit,
    Complete,
    Fail(String),
}

impl ReplicatedVolumes {
    /// The steps that are due for a volume and the others of its conversion, by their ids.
    pub(super) fn conversion_steps(&self, view: &View, id: &str) -> Vec<(String, Step)> {
        let state = |id: &str| {
            let volume = view.volume(id).filter(|it| !it.pending_delete)?;
            let replica_set = read(volume)?.0;
            Some((replica_set.converting()?.clone(), replica_set))
        };
        let Some((own, replica_set)) = state(id) else {
            return Vec::new();
        };
        if own.is_committed {
            let step = self.step(view, id, &own, &replica_set);
            return step.map(|it| (id.to_owned(), it)).into_iter().collect();
        }
        let all = view.volumes().filter_map(|volume| {
            let (conversion, replica_set) = state(&volume.id).filter(|it| it.0.id == own.id)?;
            Some((
                volume,
                self.step(view, &volume.id, &conversion, &replica_set),
            ))
        });
        let all: Vec<_> = all.collect();
        let failed = all.iter().find(|it| matches!(it.1, Some(Step::Fail(_))));
        let steps = all.iter().map(|(volume, step)| {
            let step = match (step, failed) {
                (Some(Step::Fail(_)), _) | (_, None) => step.clone()?,
                (_, Some((other, Some(Step::Fail(why))))) => {
                    Step::Fail(format!("volume {}: {why}", other.name()))
                }
                (_, Some(_)) => return None,
            };
            Some((volume.id.clone(), step))
        });
        steps.collect::<Option<_>>().unwrap_or_default()
    }

    fn step(
        &self,
        view: &View,
        id: &str,
        conversion: &Conversion,
        replica_set: &ReplicaSet,
    ) -> Option<Step> {
        let fail = |why: &str| Some(Step::Fail(why.to_owned()));
        let Some(node) = view.node(&conversion.node) else {
            return fail("the node was removed");
        };
        let reports = self.reports(id);
        let report = reports.get(&node.id);
        let progress = report.and_then(|it| it.conversion.as_ref());
        let progress = progress.filter(|it| it.0 == conversion.id).map(|it| &it.1);
        let primary = replica_set.primary().and_then(|it| view.node(it));
        let is_elsewhere = replica_set.is_made && primary.is_some_and(|it| it.id != node.id);
        // An earlier report may be about an obstacle that the conversion removes.
        let problem = progress.and(report).and_then(|it| it.problem.as_deref());
        match progress {
            Some(ConversionProgress::Failed(why)) => fail(why),
            Some(ConversionProgress::Done) if conversion.is_committed => Some(Step::Complete),
            _ if conversion.is_committed => None,
            // A promotion that resumed days later would replace newer data.
            _ if nodes::state(node) == State::Down && !conversion.changes_driver() => {
                fail("the node went down")
            }
            _ if is_elsewhere && conversion.changes_driver() => fail("the volume has moved"),
            // The primary can hand the volume over only to a node that has a replica.
            _ if is_elsewhere && problem.is_some() => fail(problem?),
            _ if is_elsewhere && !status::is_fresh(replica_set, &node.id, &reports) => {
                let is_down = primary.is_some_and(|it| nodes::state(it) == State::Down);
                fail("the primary is down: bring it back, or remove it").filter(|_| is_down)
            }
            Some(ConversionProgress::Copied) if nodes::state(node) != State::Down => {
                Some(Step::Commit)
            }
            _ => None,
        }
    }

    pub(super) fn advance_conversion(&self, tx: &mut Tx, id: &str) -> Result<(), TxError> {
        for (id, step) in self.conversion_steps(tx, id) {
            let Some(volume) = tx.volume(&id).cloned() else {
                continue;
            };
            let Some((mut replica_set, _)) = read(&volume) else {
                continue;
            };
            let Some(conversion) = &mut replica_set.conversion else {
                continue;
            };
            match step {
                Step::Fail(why) => conversion.failure = Some(why),
                Step::Commit => {
                    conversion.is_committed = true;
                    if !conversion.changes_driver() {
                        nodes::restart_user(tx, volume.name())?;
                    }
                }
                Step::Complete if conversion.kind == ConversionKind::ToLocal => {
                    tx.edit_volume(&id, |volume| volume.pending_delete = true)?;
                }
                Step::Complete => {
                    let node = tx.node(&conversion.node).map(|it| nodes::architecture(it));
                    replica_set.architecture = node.unwrap_or_default().to_owned();
                    (replica_set.is_made, replica_set.conversion) = (true, None);
                    replica_set.failover = None;
                    // No replica has the new content yet.
                    bump_epoch(&mut replica_set);
                }
            }
            run::write(tx, &id, &replica_set)?;
        }
        Ok(())
    }
}

/// Assigns a promotion to its node. The inner error says why it is refused.
pub(super) fn promote(tx: &mut Tx, promotion: &Promotion) -> Result<Result<(), String>, TxError> {
    let check = |(id, source): &(String, String)| {
        let volume = tx.volume(id).filter(|it| !it.pending_delete);
        let volume = volume.ok_or_else(|| format!("the volume of {source} was removed"))?;
        let name = volume.name();
        let (mut state, _) = read(volume).ok_or_else(|| format!("volume {name} cannot be read"))?;
        let busy = state.conversion.as_ref();
        if let Some(busy) = busy.filter(|it| it.failure.is_none() || it.changes_driver()) {
            return Err(format!(
                "volume {name}: {}",
                busy.describe(state.host(&busy.node))
            ));
        }
        let is_left_out = |id: &&String| promotion.volumes.iter().all(|it| it.0 != **id);
        let mut left_out = state.siblings.iter().filter(is_left_out);
        let left_out = left_out.find_map(|id| tx.volume(id));
        if let Some(other) = left_out.filter(|_| !promotion.is_forced) {
            return Err(format!(
                "the task of volume {name} also has {}, which would be from another time: name a volume for that \
                 too, or use --force",
                other.name()
            ));
        }
        let node = tx.node(&promotion.node).ok_or("the node was removed")?;
        if let Some(why) = nodes::blocker(node) {
            return Err(format!(
                "{} cannot have replicated volumes: {why}",
                nodes::host(node)
            ));
        }
        let primary = state.primary().and_then(|it| tx.node(it));
        let other = primary.filter(|it| state.is_made && it.id != node.id);
        if let Some(host) = other.filter(|_| source == name).map(|it| nodes::host(it)) {
            return Err(format!(
                "the primary of volume {name} is {host}: restore a backup there, or remove that node if it is lost"
            ));
        }
        let kind = ConversionKind::Promote(source.clone());
        state.conversion = Some(Conversion::new(&promotion.id, kind, &node.id));
        Ok((id.clone(), state))
    };
    let checked: Result<Vec<_>, String> = promotion.volumes.iter().map(check).collect();
    for (id, state) in checked.iter().flatten() {
        run::write(tx, id, state)?;
    }
    Ok(checked.map(drop))
}
