//! Pauses containers and resumes them.

use std::collections::BTreeMap;
use std::convert::Infallible;

use skep_runtime::cgroup::CgroupPaths;

use crate::container::lifecycle::Lifecycle;
use crate::error::{EngineError, Result};

impl Lifecycle {
    /// Freezes.
    ///
    /// # Errors
    /// It does not run or is frozen already.
    pub(crate) async fn pause(&self, reference: &str) -> Result<()> {
        let container = self.containers.find(reference)?;
        let _operation = container
            .operate(reference, || container.removal_in_progress())
            .await?;
        let state = container.state();
        let refuse = |text: String| Err(EngineError::conflict(text));
        if !state.running {
            return Err(container.not_running());
        }
        if state.paused {
            return refuse(format!("container {} is already paused", container.id));
        }
        if state.restarting {
            return refuse(format!(
                "Container {} is restarting, wait until the container is running",
                container.id
            ));
        }
        match container.freeze(state.exits).await {
            Err(error) => Err(container.explain_running_error(reference, error).await),
            frozen => frozen,
        }
    }

    /// Where a running container's cgroups are.
    pub(crate) async fn cgroup_of(&self, reference: &str) -> Result<CgroupPaths> {
        let container = self.containers.find(reference)?;
        container
            .with_cgroup(|cgroup| Ok::<_, Infallible>(cgroup.paths().clone()))
            .await
    }

    /// Thaws.
    ///
    /// # Errors
    /// It is not frozen.
    pub(crate) async fn unpause(&self, reference: &str) -> Result<()> {
        let container = self.containers.find(reference)?;
        let _operation = container
            .operate(reference, || container.removal_in_progress())
            .await?;
        if !container.state().paused {
            return Err(EngineError::conflict(format!(
                "Container {} is not paused",
                container.id
            )));
        }
        if let Err(error) = container.thaw().await {
            return Err(container.explain_running_error(reference, error).await);
        }
        container.publish_event("unpause", BTreeMap::new());
        Ok(())
    }
}
