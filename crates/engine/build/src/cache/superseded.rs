//! Removes old results of steps that change with every build, long before the cache reaches its size limit.

use std::collections::BTreeMap;

use super::Cache;
use super::record::Record;

/// Counted for each step, so that one that seldom changes keeps its result, even in a stage that builds skip.
const KEPT_RESULTS: usize = 10;

impl Cache {
    /// Snapshots that an image or a build uses stay. Blocks.
    pub fn remove_superseded(&self) {
        let _upkeep = self.upkeep.lock();
        let Ok(linked) = self.images.linked_layers() else {
            return;
        };
        let all = self.snapshots.lock().all.clone().into_values();
        for (id, diff) in superseded(all.map(|it| (it.record(), (it.id.clone(), it.diff())))) {
            if linked.iter().all(|(_, target)| *target != diff)
                && let Err(error) = self.remove(&id)
            {
                tracing::warn!(%error, "removing superseded build cache failed");
            }
        }
    }
}

fn superseded<T>(all: impl Iterator<Item = (Record, T)>) -> Vec<T> {
    let mut steps: BTreeMap<String, Vec<(u64, T)>> = BTreeMap::new();
    for (record, snapshot) in all.filter(|(it, _)| !it.step.is_empty()) {
        steps
            .entry(record.step)
            .or_default()
            .push((record.last_used, snapshot));
    }
    let old = steps.into_values().flat_map(|mut results| {
        results.sort_by_key(|it| it.0);
        // Times are whole seconds, so all results of that second stay.
        let oldest_kept = results[results.len().saturating_sub(KEPT_RESULTS)].0;
        results.into_iter().filter(move |it| it.0 < oldest_kept)
    });
    old.map(|it| it.1).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_is_superseded_only_by_those_of_its_own_step() {
        let uses = (1..=12).flat_map(|time| [("copy", time), ("", time), ("quick", 5)]);
        let all = uses.chain([("install", 0)]).map(|(step, last_used)| {
            let record = Record {
                step: step.to_owned(),
                last_used,
                ..Record::default()
            };
            (record, (step, last_used))
        });
        assert_eq!(superseded(all), [("copy", 1), ("copy", 2)]);
    }
}
