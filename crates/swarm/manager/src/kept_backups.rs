//! The backups that a release has made. Retention spares them while the release is kept.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use skep_store::View;
use skep_store::records::{Json, Record, UnreadableRecord};

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct KeptBackups {
    /// Pairs of a volume's name and a backup's id.
    pub backups: BTreeSet<(String, String)>,
}

impl Record for KeptBackups {
    const KIND: &str = "skep.kept-backups";
    type Encoding = Json;
}

impl KeptBackups {
    /// `owner` is a unique name in lowercase.
    #[must_use]
    pub fn record_name(owner: &str) -> String {
        format!("kept-backups/{owner}")
    }

    /// The ids of a volume's backups that any release keeps.
    pub fn of_volume(view: &View, volume: &str) -> Result<Vec<String>, UnreadableRecord> {
        let mut ids = Vec::new();
        for record in Self::all(view) {
            let own = record?.backups.into_iter().filter(|it| it.0 == volume);
            ids.extend(own.map(|(_, id)| id));
        }
        Ok(ids)
    }
}
