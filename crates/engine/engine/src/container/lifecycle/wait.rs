//! Waits until a container exits or is removed.

use futures::FutureExt;
use futures::future::BoxFuture;
use skep_objects::api::container::{WaitError, WaitResponse};

use crate::container::lifecycle::Lifecycle;
use crate::error::Result;
use crate::interface::{ContainerStatus, Phase, WaitCondition};

impl Lifecycle {
    /// Waits; the waiter is in place when this returns, so a start after it cannot be missed.
    ///
    /// # Errors
    /// No such container.
    pub(crate) fn wait(
        &self,
        reference: &str,
        condition: WaitCondition,
    ) -> Result<BoxFuture<'static, WaitResponse>> {
        let container = self.containers.find(reference)?;
        let mut status = container.watch();
        let exits = status.borrow_and_update().exits;
        let met = move |now: &ContainerStatus| {
            matches!(now.phase, Phase::Removed | Phase::Dead)
                || match condition {
                    // A container that its restart policy starts again has ended, too.
                    WaitCondition::NotRunning => {
                        now.exits > exits
                            || !matches!(
                                now.phase,
                                Phase::Running | Phase::Paused | Phase::Restarting
                            )
                    }
                    WaitCondition::NextExit => now.exits > exits,
                    WaitCondition::Removed => false,
                }
        };
        Ok(async move {
            let ended = status.wait_for(met).await.map(|status| status.clone());
            let ended = ended.unwrap_or_default();
            // A failed start was reported to the client that requested it. Only a failed removal is
            // reported here.
            let error = (ended.phase == Phase::Dead).then(|| WaitError {
                message: ended.error.clone(),
            });
            WaitResponse {
                status_code: ended.last_exit_code,
                error,
            }
        }
        .boxed())
    }
}
