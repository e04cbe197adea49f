//! The last backups of this host's volumes, for metrics.

use parking_lot::Mutex;
use skep_backup::LastBackup;

/// Written by the backup feature.
#[derive(Debug, Default)]
pub struct LastBackups(Mutex<Vec<LastBackup>>);

impl LastBackups {
    pub fn set(&self, all: Vec<LastBackup>) {
        *self.0.lock() = all;
    }

    pub fn get(&self) -> Vec<LastBackup> {
        self.0.lock().clone()
    }
}
