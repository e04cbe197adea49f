//! Makes a task wait for its replicated volumes: until this node may write, and the previous task has stopped.

use std::time::Duration;

use skep_engine::EngineError;
use skep_engine::volume::Gate;
use skep_objects::swarmkit::mount::Type;
use skep_objects::swarmkit::{Task, VolumeAttachment};
use tokio::time::Instant;

use super::Host;
use crate::executor::TaskError;

/// How long a task waits before it reports the reason. It pauses after that, so a move should finish sooner.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long it waits for the same reason before it begins again.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Whether a task's volume is a replicated one, and no storage driver's.
pub(super) fn is_replicated(task: &Task, volume: &VolumeAttachment) -> bool {
    let mut mounts = skep_lease::replica_set::mounts(task.spec.as_deref()).iter();
    mounts.any(|mount| mount.target == volume.target && mount.r#type() == Type::Volume)
}

/// A volume can become unavailable after [`Host::await_replicated`], for example to grow. The task then waits again.
pub(super) fn volume_wait(error: &EngineError) -> Option<TaskError> {
    let EngineError::VolumeUnavailable { name, reason } = error else {
        return None;
    };
    Some(TaskError::Waiting(format!(
        "waiting for volume {name}: {reason}"
    )))
}

impl Host {
    /// `told` is the reason that the task last reported. Only a task that `starts` needs exclusive use of the volumes.
    pub(super) async fn await_replicated(
        &self,
        task: &Task,
        starts: bool,
        told: &parking_lot::Mutex<String>,
    ) -> Result<(), TaskError> {
        let wanted = task.volumes.iter().filter(|it| is_replicated(task, it));
        let wanted: Vec<&VolumeAttachment> = wanted.collect();
        let volumes = self.engine.volumes();
        let (mut gates, mut users) = (volumes.gates(), volumes.users_leaving());
        let begun = Instant::now();
        loop {
            let reason = wanted.iter().find_map(|volume| {
                let gate = gates.borrow().get(&volume.id).cloned();
                let why = self.blocker(volume, gate, starts)?;
                Some(format!("waiting for volume {}: {why}", volume.source))
            });
            let Some(reason) = reason else {
                return Ok(());
            };
            let timeout = match *told.lock() == reason {
                true => WAIT_TIMEOUT,
                false => REPORT_TIMEOUT,
            };
            tokio::select! {
                Ok(()) = gates.changed() => {}
                Ok(()) = users.changed() => {}
                () = tokio::time::sleep_until(begun + timeout) => {
                    told.lock().clone_from(&reason);
                    return Err(TaskError::Waiting(reason));
                }
            }
        }
    }

    fn blocker(
        &self,
        volume: &VolumeAttachment,
        gate: Option<Gate>,
        starts: bool,
    ) -> Option<String> {
        let gate = gate.unwrap_or_else(|| Err("it is not assigned to this node yet".to_owned()));
        // A backup is not a container.
        let is_container = |user: &String| self.engine.watch_container(user).is_ok();
        let users = self.engine.volumes().users_of(&volume.source);
        let is_taken = starts && users.iter().any(is_container);
        let taken = || is_taken.then(|| "the previous task has not stopped yet".to_owned());
        gate.err().or_else(taken)
    }
}
