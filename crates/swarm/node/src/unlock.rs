//! Unlocks a manager, and returns the unlock key.

use skep_rpc::Kek;

use crate::error::SwarmError;
use crate::membership::{MembershipState, resume};
use crate::swarm_node::{SwarmNode, unshared};

impl SwarmNode {
    /// Unlocks a manager that was restarted with autolock on.
    pub async fn unlock(&self, key: &str) -> Result<(), SwarmError> {
        let _change = self.inner.change.lock().await;
        if let Some(error) = self.membership().missing_address() {
            return Err(error);
        }
        match &*self.membership() {
            MembershipState::Inactive => return Err(SwarmError::NotMember),
            MembershipState::Locked => {}
            MembershipState::Broken(..) | MembershipState::Member(_) => {
                return Err(SwarmError::NotLocked);
            }
        }
        let kek = Kek::parse(key).map_err(|_| SwarmError::InvalidUnlockKey)?;
        match resume(&self.inner.config, &self.inner.dir, Some(kek), false) {
            MembershipState::Broken(_, error) => Err(unshared(error)),
            membership => {
                self.replace(membership).await;
                let ready = async { self.ready().await.map_err(unshared) };
                match tokio::time::timeout(self.inner.config.connect_timeout, ready).await {
                    Ok(outcome) => outcome,
                    // The node is unlocked. `info` reports a missing quorum.
                    Err(_) => Ok(()),
                }
            }
        }
    }

    /// The key to unlock managers with, empty without autolock.
    pub async fn unlock_key(&self) -> Result<String, SwarmError> {
        let dialer = { self.membership().manager()?.local_dialer() };
        let channel = skep_rpc::connect_local(&dialer).map_err(skep_rpc::BootstrapError::from)?;
        let (kek, _) = skep_rpc::fetch_unlock_key(channel).await?;
        Ok(kek.map(|k| k.to_string()).unwrap_or_default())
    }
}
