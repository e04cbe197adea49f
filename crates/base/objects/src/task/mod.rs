//! Tasks. A swarm can have hundreds of thousands, so this type is written by hand: tasks share common
//! texts ([`Text`]) and parts ([`Shared`]). Field names, numbers and encoding are those of
//! `objects.proto` and `types.proto`, as in a generated message.

mod fields;

use prost_types::Timestamp;

use crate::swarmkit::{
    Annotations, Driver, Endpoint, GenericResource, Meta, NetworkAttachment, PortStatus, TaskSpec,
    TaskState, Version, VolumeAttachment,
};
use crate::{Shared, Text};

/// One container of a service, from its creation to its removal.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Task {
    pub id: String,
    pub meta: Option<Meta>,
    pub spec: Option<Shared<TaskSpec>>,
    pub service_id: Text,
    pub slot: u64,
    pub node_id: Text,
    pub annotations: Option<Shared<Annotations>>,
    pub service_annotations: Option<Shared<Annotations>>,
    pub status: Option<TaskStatus>,
    pub desired_state: i32,
    pub networks: Vec<NetworkAttachment>,
    pub endpoint: Option<Shared<Endpoint>>,
    pub log_driver: Option<Shared<Driver>>,
    pub spec_version: Option<Version>,
    pub assigned_generic_resources: Vec<GenericResource>,
    pub job_iteration: Option<Version>,
    pub volumes: Vec<VolumeAttachment>,
}

/// The state of a task and of its container.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TaskStatus {
    pub timestamp: Option<Timestamp>,
    pub state: i32,
    pub message: Text,
    pub err: Text,
    pub runtime_status: Option<task_status::RuntimeStatus>,
    pub port_status: Option<Box<PortStatus>>,
    pub applied_by: Text,
    pub applied_at: Option<Timestamp>,
}

/// The types in [`TaskStatus`].
pub mod task_status {
    use crate::swarmkit::ContainerStatus;

    #[derive(Debug, Clone, PartialEq)]
    pub enum RuntimeStatus {
        Container(ContainerStatus),
    }
}

impl Task {
    /// The desired state; NEW where the number is not known.
    pub fn desired_state(&self) -> TaskState {
        TaskState::try_from(self.desired_state).unwrap_or_default()
    }

    pub fn set_desired_state(&mut self, state: TaskState) {
        self.desired_state = state as i32;
    }
}

impl TaskStatus {
    /// The state; NEW where the number is not known.
    pub fn state(&self) -> TaskState {
        TaskState::try_from(self.state).unwrap_or_default()
    }

    pub fn set_state(&mut self, state: TaskState) {
        self.state = state as i32;
    }
}

#[cfg(test)]
mod tests;
