//! Stores managed plugins on disk.
//!
//! ```text
//! <data root>/plugins/<id>/
//!   plugin.json        the record; replaced whole, and synced
//!   image-*/           the plugin's image, and its root file system; an upgrade brings another
//!   propagated-mount/  what the plugin mounts for the host, or keeps there
//! <data root>/plugins/new-*       plugins that are being installed; removed at start
//! <data root>/plugins/removed-*   plugins that are being removed; removed at start
//! ```

use std::path::Path;

use serde::{Deserialize, Serialize};
use skep_objects::api::plugin::Plugin;

use crate::disk::{load_json, save_json};
use crate::error::{EngineError, Result};

const FILE: &str = "plugin.json";
/// Raised when an older daemon would misread a record.
const VERSION: u32 = 1;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Record {
    pub version: u32,
    /// As `inspect` shows it.
    pub plugin: Plugin,
    /// The folder with its image.
    pub image: String,
    /// The digest of the image's manifest.
    pub manifest: String,
    /// The longest that a call may take; without a limit of the user's it is 0.
    pub timeout_seconds: u64,
    /// The service that installed it; empty if a user did.
    pub service_id: String,
}

impl Record {
    pub fn load(dir: &Path) -> Result<Self> {
        let record: Self = load_json(&dir.join(FILE))?;
        match record.version > VERSION {
            true => Err(EngineError::invalid(format!(
                "record {} is of version {}, this daemon reads up to {VERSION}",
                dir.join(FILE).display(),
                record.version
            ))),
            false => Ok(record),
        }
    }

    pub fn save(&self, dir: &Path) -> Result<()> {
        let record = Self {
            version: VERSION,
            ..self.clone()
        };
        save_json(&dir.join(FILE), &record, true)
    }
}
