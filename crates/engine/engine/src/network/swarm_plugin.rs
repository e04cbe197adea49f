//! Networks of plugins that span the swarm. The plugin has one on this node while a task here needs it.
//!
//! The record is on disk before the plugin is notified of the network, so that the next daemon knows what to remove. A
//! marker file in the exec root says that the plugin has made it since the host's boot.

use std::path::PathBuf;

use skep_plugin::network::NetworkDriver;

use super::plugin::{failed, pools};
use super::{NetworkRecord, Networks};
use crate::error::{EngineError, Result};

impl Networks {
    /// Has the plugin make this node's part, unless it has.
    pub(super) async fn extend_by_plugin(&self, record: NetworkRecord) -> Result<()> {
        let mark = self.mark_of(&record.id);
        let is_known = self.state().by_id.contains_key(&record.id);
        if is_known && mark.exists() {
            return Ok(());
        }
        let fail = || failed("create network", &record);
        let driver = NetworkDriver::wait_for(&self.0.plugins, &record.driver).await;
        let driver = driver.map_err(fail())?;
        if is_known {
            // A reboot or crash may have left all or part of the network. If that conflicts, the creation reports it.
            let _ = driver.delete_network(&record.id).await;
        }
        let own = self.state().swarm.clone();
        if let Some(own) = own.and_then(|swarm| swarm.data_path_addr.parse().ok()) {
            driver.discover_own(own).await.map_err(fail())?;
        }
        self.add(record.clone()).await?;
        let (options, pools) = (record.options.clone().unwrap_or_default(), pools(&record));
        let created = driver.create_network(&record.id, &options, &pools).await;
        if let Err(error) = created {
            // A plugin that did not respond may still have created it.
            if error.is_refusal() {
                self.state().by_id.remove(&record.id);
                self.forget_on_host(&record).await?;
            }
            return Err(fail()(error));
        }
        std::fs::write(&mark, b"").map_err(EngineError::io("write", &mark))?;
        self.publish("create", &record, None);
        Ok(())
    }

    /// Asks the plugin to remove this node's part. The record is deleted in any case, because nothing would retry.
    pub(super) async fn withdraw_by_plugin(&self, record: &NetworkRecord) -> Result<()> {
        // Without the mark the network is re-created, whatever a crash leaves of it.
        let _ = std::fs::remove_file(self.mark_of(&record.id));
        if let Err(error) = self.delete_by_plugin(record).await {
            tracing::warn!(network.name = %record.name, %error, "plugin failed to remove a swarm network");
        }
        self.forget_on_host(record).await
    }

    fn mark_of(&self, id: &str) -> PathBuf {
        self.0.config.exec_root.join(format!("network-{id}.made"))
    }
}
