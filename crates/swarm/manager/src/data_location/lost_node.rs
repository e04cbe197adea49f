//! The record of a node that is being replaced. While it exists, slots wait for the node's data without a time limit.
//!
//! Nothing has to hand the claims over: a claim on a removed node [follows](super::search) the restored volume.

use serde::{Deserialize, Serialize};
use skep_objects::recovery::LostNode;
use skep_store::View;
use skep_store::records::{Json, NamedRecord, Record};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Replacement(pub LostNode);

impl Record for Replacement {
    const KIND: &str = "skep.node-replacement";
    type Encoding = Json;
}

impl NamedRecord for Replacement {
    fn name(&self) -> String {
        Self::name_of(&self.0.id)
    }
}

impl Replacement {
    #[must_use]
    pub fn name_of(node: &str) -> String {
        format!("node-replacement/{node}")
    }

    #[must_use]
    pub fn exists_for(view: &View, node: &str) -> bool {
        Self::exists(view, &Self::name_of(node))
    }
}
