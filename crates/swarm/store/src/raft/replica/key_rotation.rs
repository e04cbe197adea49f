//! Rotates the key of the log and the snapshots.

use tokio::sync::oneshot;

use super::Replica;
use crate::seal::Dek;

impl Replica {
    /// Encrypts everything with another key from now on. The answer follows when no file uses an
    /// older key.
    pub(crate) fn rotate_key(&mut self, key: Dek, reply: oneshot::Sender<()>) {
        // A leader's snapshot may have replaced the entries in memory but not yet on disk. Their files are removed below.
        self.advance();
        if !self.is_running() || self.leaving.is_some() {
            return;
        }
        self.log.rotate(key);
        let rolled = self.log.roll(&self.base(), &self.core.entries());
        if rolled.is_ok()
            && let Err(error) = self.log.compact(u64::MAX)
        {
            tracing::warn!(%error, "removing log segments with an older key failed");
        }
        self.note_roll(rolled);
        self.rotations.push(reply);
        self.job_wanted = true;
        self.advance();
    }
}
