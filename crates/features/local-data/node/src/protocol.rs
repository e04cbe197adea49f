//! What the source of a move sends to its target.
//!
//! ```text
//! Offer -> Answer
//! Step::Round, a round of skep-tree-sync -> Answer      for each volume, any number of times
//! Step::Install -> Answer
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use skep_objects::api::volume::VolumeCreate;

/// How long a node may pull images, sync its disk, or wait for other moves.
pub const STEP_TIMEOUT: Duration = Duration::from_secs(30 * 60);

#[derive(Debug, Serialize, Deserialize)]
pub struct Offer {
    pub id: String,
    /// Each with the bytes that it occupies.
    pub volumes: Vec<(VolumeCreate, u64)>,
    /// What the backups of these volumes call them, by name.
    #[serde(default)]
    pub identities: BTreeMap<String, String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Step {
    /// For the volume at this position of the offer.
    Round(usize),
    /// The copies are complete, and get the volumes' names.
    Install,
}

/// An error ends the connection.
pub type Answer = Result<(), String>;

/// Why an attempt has failed. It is only shown.
pub type Failure = Box<dyn std::error::Error + Send + Sync>;
