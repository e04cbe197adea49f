//! The backup labels with which each volume was last mounted. Without them, a volume whose containers are gone would
//! return to the destination and the retention that it was created with.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use skep_files::{Durability, replace};
use skep_objects::BACKUP_KEEP_LABEL;
use skep_supervisor::{Degradation, StatusHandle};

use super::policy::{BackupPolicy, LABEL, Labels};

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LastMount {
    /// The volume's own labels at that time. A change of them is newer than the mount.
    pub volume: Labels,
    pub mount: Labels,
}

#[derive(Debug)]
pub(super) struct LastMounts {
    path: PathBuf,
    /// `None` if the file cannot be read.
    all: Option<BTreeMap<String, LastMount>>,
    status: StatusHandle,
    failure: Option<Degradation>,
}

impl LastMounts {
    pub fn load(data_root: &Path, status: StatusHandle) -> Self {
        let path = data_root.join("backup-labels.json");
        let all = match std::fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeMap::new()),
            read => read.and_then(|text| Ok(serde_json::from_slice(&text)?)),
        };
        let failure = all.as_ref().err().map(|error| {
            status.degrade(format!(
                "read {}: {error}; only a retention on a mount applies until you remove the file and restart the daemon",
                path.display()
            ))
        });
        Self {
            path,
            all: all.ok(),
            status,
            failure,
        }
    }

    pub fn set(&mut self, volume: &str, last: Option<LastMount>) {
        let Some(all) = &mut self.all else {
            return;
        };
        if all.get(volume) == last.as_ref() && self.failure.is_none() {
            return;
        }
        match last {
            Some(last) => all.insert(volume.to_owned(), last),
            None => all.remove(volume),
        };
        let text = serde_json::to_vec(all).unwrap_or_default();
        let error = replace(&self.path, &text, 0o600, Durability::Content).err();
        self.failure = error.map(|it| {
            self.status
                .degrade(format!("store the backup labels of {volume}: {it}"))
        });
    }

    /// What overrides a volume's `own` labels while no mount does.
    pub fn overrides(&self, volume: &str, own: &Labels) -> Labels {
        let Some(all) = &self.all else {
            return [(BACKUP_KEEP_LABEL.to_owned(), String::new())].into();
        };
        let last = all.get(volume).filter(|it| it.volume == *own);
        let mut labels = last.map(|it| it.mount.clone()).unwrap_or_default();
        // Only a mount that exists turns backups on or off, so that removing its label undoes that.
        if BackupPolicy::read(own, None).is_none() || BackupPolicy::read(&labels, None).is_none() {
            labels.remove(LABEL);
        }
        labels
    }
}
