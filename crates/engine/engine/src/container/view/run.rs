//! The small part of a container's state that the swarm receives with each task change. `inspect` has to
//! look up much more.

use skep_objects::api::container::PortMap;

use crate::container::networking::ports;
use crate::container::view::Views;
use crate::error::Result;

/// The last run of a container.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ContainerRun {
    /// The container's id.
    pub id: String,
    /// 0 if it does not run.
    pub pid: i32,
    pub exit_code: i64,
    /// Ports as published while it runs.
    pub ports: PortMap,
    /// Whether it mounts a volume that is not read-only.
    pub writes_volume: bool,
}

impl Views {
    /// Describes the last run of a container.
    ///
    /// # Errors
    /// No such container.
    pub(crate) fn run_of(&self, reference: &str) -> Result<ContainerRun> {
        let container = self.containers.find(reference)?;
        Ok(container.with(|record, state| ContainerRun {
            id: record.id.clone(),
            pid: state.pid,
            exit_code: state.exit_code,
            writes_volume: record
                .mounts
                .iter()
                .any(|it| it.point.kind == "volume" && it.point.rw),
            ports: match state.running {
                true => state.ports.clone(),
                false => PortMap::new(),
            },
        }))
    }

    /// The ports that a container exposes, such as `80/tcp`.
    ///
    /// # Errors
    /// No such container.
    pub(crate) fn exposed_ports(&self, reference: &str) -> Result<Vec<String>> {
        let container = self.containers.find(reference)?;
        Ok(container.with(|record, _| ports::exposed(&record.config).collect()))
    }
}
