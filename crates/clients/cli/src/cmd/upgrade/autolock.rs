//! Unlocks a manager after each of its restarts. A locked one cannot be reached through the leader.

use serde_json::json;
use skep_client::Client;
use skep_objects::api::system::Info;

use super::requests::timed;
use crate::cmd::typed::get;
use crate::error::CliError;

pub(super) struct Unlocker {
    /// A direct connection to the manager's daemon.
    pub daemon: Client,
    pub key: String,
}

impl Unlocker {
    /// Fails only if the manager is locked, and stays so. One that does not answer is still restarting.
    pub async fn unlock_if_locked(&self) -> Result<(), CliError> {
        let info = timed(get::<Info>(&self.daemon, "/info")).await;
        if info.is_ok_and(|it| it.swarm.local_node_state == "locked") {
            let key = json!({"UnlockKey": self.key});
            timed(self.daemon.post("/swarm/unlock", &key)).await?;
        }
        Ok(())
    }
}
