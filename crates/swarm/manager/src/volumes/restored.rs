//! After a restore of the swarm or `--force-new-cluster`, nodes know more of replicated volumes than the managers do.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use skep_store::records::{Json, Record, UnreadableRecord};
use skep_store::{Tx, TxError, View};

const NAME: &str = "skep-restored-nodes";

/// The nodes that have not listed their replicated volumes since the restore. Each is believed once.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct RestoredNodes {
    pub nodes: BTreeSet<String>,
    /// Those of them whose loss has made `--force-new-cluster` necessary. One that is down is not waited for.
    #[serde(default)]
    pub former_managers: BTreeSet<String>,
}

impl Record for RestoredNodes {
    const KIND: &str = "skep.restored-nodes";
    type Encoding = Json;
}

impl RestoredNodes {
    /// Empty if there is no record.
    pub fn of(view: &View) -> Result<Self, UnreadableRecord> {
        Ok(Self::get(view, NAME)?.unwrap_or_default())
    }

    /// Stores it, or removes it if none of the nodes is left.
    pub fn store(mut self, tx: &mut Tx) -> Result<(), TxError> {
        self.nodes.retain(|node| tx.node(node).is_some());
        match self.nodes.is_empty() {
            true => Self::remove_named(tx, NAME),
            false => self.put_as(tx, NAME),
        }
    }
}
