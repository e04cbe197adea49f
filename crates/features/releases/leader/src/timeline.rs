//! The releases that have left a stack's history, without their specs and logs. Graphs and kept logs refer to them for longer.

use serde::{Deserialize, Serialize};
use skep_objects::release::Release;
use skep_store::records::{Json, Record};
use skep_store::{Tx, TxError, View};

use crate::records::{Progress, Result};

/// The record is written with each release, so the oldest are dropped beyond this size. That is a few hundred releases.
const MAX_BYTES: usize = 64 << 10;

/// The newest first.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Timeline(Vec<Release>);

impl Record for Timeline {
    const KIND: &str = "skep.stack-timeline";
    type Encoding = Json;
}

impl Timeline {
    pub fn name(stack: &str) -> String {
        format!("stack-timeline/{}", hex::encode(stack))
    }

    /// Keeps a release that has changed something.
    pub fn add(tx: &mut Tx, progress: &Progress) -> std::result::Result<(), TxError> {
        let name = Self::name(&progress.stack);
        // The doctor reports a record that cannot be read. It must not block a deployment.
        let Ok(stored) = Self::get(tx, &name) else {
            return Ok(());
        };
        if progress.release.changed.is_empty() {
            return Ok(());
        }
        let Self(mut releases) = stored.unwrap_or_default();
        releases.insert(0, summary(&progress.release));
        let mut bytes = 0;
        releases.retain(|release| {
            bytes += serde_json::to_vec(release).map_or(0, |json| json.len());
            bytes <= MAX_BYTES
        });
        Self(releases).put_as(tx, &name)
    }

    /// With the releases of the history, the newest first.
    pub fn of(view: &View, stack: &str) -> Result<Vec<Release>> {
        let Self(mut releases) = Self::get(view, &Self::name(stack))
            .map_err(TxError::from)?
            .unwrap_or_default();
        releases.extend(
            Progress::of_stack(view, stack)?
                .iter()
                .map(|progress| summary(&progress.release)),
        );
        releases.sort_by_key(|release| std::cmp::Reverse(release.number));
        Ok(releases)
    }
}

fn summary(release: &Release) -> Release {
    Release {
        log: Vec::new(),
        error: String::new(),
        warnings: Vec::new(),
        ..release.clone()
    }
}
