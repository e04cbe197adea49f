//! Services in the Engine API: specs as users send them, objects as managers answer.
//! Durations are nanoseconds.
mod container;
mod plugin;
mod task;

pub use self::container::{
    AppArmorOpts, ConfigReference, ContainerSpec, CredentialSpec, DnsConfig, FileTarget,
    Privileges, RuntimeTarget, SeLinuxContext, SeccompOpts, SecretReference,
};
pub(crate) use self::plugin::RUNTIME as PLUGIN_RUNTIME;
pub use self::plugin::{GrantedPrivilege, PluginSpec};
pub use self::task::{
    DiscreteGenericResource, Driver, GenericResource, Limit, NamedGenericResource,
    NetworkAttachmentConfig, NetworkAttachmentSpec, Placement, PlacementPreference, Platform,
    ResourceRequirements, Resources, RestartPolicy, SpreadOver, TaskSpec,
};
use super::container::StringMap;
use super::encode::float32;
use super::omit::empty;
use serde::{Deserialize, Serialize};
/// An object's place in the order of changes; updates must name the current one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Version {
    #[serde(rename = "Index", skip_serializing_if = "empty")]
    pub index: u64,
}

/// `GET /services/{id}`, and a row of `GET /services`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Service {
    #[serde(rename = "ID")]
    pub id: String,
    #[serde(rename = "Version")]
    pub version: Version,
    #[serde(rename = "CreatedAt")]
    pub created_at: String,
    #[serde(rename = "UpdatedAt")]
    pub updated_at: String,
    #[serde(rename = "Spec")]
    pub spec: ServiceSpec,
    #[serde(rename = "PreviousSpec", skip_serializing_if = "Option::is_none")]
    pub previous_spec: Option<ServiceSpec>,
    #[serde(rename = "Endpoint")]
    pub endpoint: Endpoint,
    #[serde(rename = "UpdateStatus", skip_serializing_if = "Option::is_none")]
    pub update_status: Option<UpdateStatus>,
    #[serde(rename = "ServiceStatus", skip_serializing_if = "Option::is_none")]
    pub service_status: Option<ServiceStatus>,
    #[serde(rename = "JobStatus", skip_serializing_if = "Option::is_none")]
    pub job_status: Option<JobStatus>,
    /// skep's own: the digest that the spec's image name was resolved to.
    #[serde(rename = "ImageDigest", skip_serializing_if = "Option::is_none")]
    pub image_digest: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceSpec {
    #[serde(rename = "Name", skip_serializing_if = "empty")]
    pub name: String,
    #[serde(rename = "Labels")]
    pub labels: Option<StringMap>,
    #[serde(rename = "TaskTemplate")]
    pub task_template: TaskSpec,
    #[serde(rename = "Mode")]
    pub mode: ServiceMode,
    #[serde(rename = "UpdateConfig", skip_serializing_if = "Option::is_none")]
    pub update_config: Option<UpdateConfig>,
    #[serde(rename = "RollbackConfig", skip_serializing_if = "Option::is_none")]
    pub rollback_config: Option<UpdateConfig>,
    /// Clients below API 1.44 put networks here; later ones in the task template.
    #[serde(rename = "Networks", skip_serializing_if = "Option::is_none")]
    pub networks: Option<Vec<NetworkAttachmentConfig>>,
    #[serde(rename = "EndpointSpec", skip_serializing_if = "Option::is_none")]
    pub endpoint_spec: Option<EndpointSpec>,
}

/// How many tasks; at most one is set, none means replicated.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceMode {
    #[serde(rename = "Replicated", skip_serializing_if = "Option::is_none")]
    pub replicated: Option<ReplicatedService>,
    #[serde(rename = "Global", skip_serializing_if = "Option::is_none")]
    pub global: Option<GlobalService>,
    #[serde(rename = "ReplicatedJob", skip_serializing_if = "Option::is_none")]
    pub replicated_job: Option<ReplicatedJob>,
    #[serde(rename = "GlobalJob", skip_serializing_if = "Option::is_none")]
    pub global_job: Option<GlobalJob>,
}

impl ServiceMode {
    pub fn is_job(&self) -> bool {
        self.replicated_job.is_some() || self.global_job.is_some()
    }

    pub fn replicas(&self) -> Option<u64> {
        self.replicated.as_ref()?.replicas
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplicatedService {
    #[serde(rename = "Replicas", skip_serializing_if = "Option::is_none")]
    pub replicas: Option<u64>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GlobalService {}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplicatedJob {
    #[serde(rename = "MaxConcurrent", skip_serializing_if = "Option::is_none")]
    pub max_concurrent: Option<u64>,
    #[serde(rename = "TotalCompletions", skip_serializing_if = "Option::is_none")]
    pub total_completions: Option<u64>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GlobalJob {}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct UpdateConfig {
    #[serde(rename = "Parallelism")]
    pub parallelism: u64,
    #[serde(rename = "Delay", skip_serializing_if = "empty")]
    pub delay: i64,
    /// `pause`, `continue` or `rollback`.
    #[serde(rename = "FailureAction", skip_serializing_if = "empty")]
    pub failure_action: String,
    #[serde(rename = "Monitor", skip_serializing_if = "empty")]
    pub monitor: i64,
    #[serde(rename = "MaxFailureRatio", with = "float32")]
    pub max_failure_ratio: f32,
    /// `stop-first` or `start-first`.
    #[serde(rename = "Order", skip_serializing_if = "empty")]
    pub order: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct UpdateStatus {
    #[serde(rename = "State", skip_serializing_if = "empty")]
    pub state: String,
    #[serde(rename = "StartedAt", skip_serializing_if = "Option::is_none")]
    pub started_at: Option<String>,
    #[serde(rename = "CompletedAt", skip_serializing_if = "Option::is_none")]
    pub completed_at: Option<String>,
    #[serde(rename = "Message", skip_serializing_if = "empty")]
    pub message: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceStatus {
    #[serde(rename = "RunningTasks")]
    pub running_tasks: u64,
    #[serde(rename = "DesiredTasks")]
    pub desired_tasks: u64,
    #[serde(rename = "CompletedTasks")]
    pub completed_tasks: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct JobStatus {
    #[serde(rename = "JobIteration")]
    pub job_iteration: Version,
    #[serde(rename = "LastExecution")]
    pub last_execution: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EndpointSpec {
    /// `vip` or `dnsrr`.
    #[serde(rename = "Mode", skip_serializing_if = "empty")]
    pub mode: String,
    #[serde(rename = "Ports", skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<PortConfig>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PortConfig {
    #[serde(rename = "Name", skip_serializing_if = "empty")]
    pub name: String,
    #[serde(rename = "Protocol", skip_serializing_if = "empty")]
    pub protocol: String,
    #[serde(rename = "TargetPort", skip_serializing_if = "empty")]
    pub target_port: u32,
    #[serde(rename = "PublishedPort", skip_serializing_if = "empty")]
    pub published_port: u32,
    /// `ingress` or `host`.
    #[serde(rename = "PublishMode", skip_serializing_if = "empty")]
    pub publish_mode: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Endpoint {
    #[serde(rename = "Spec")]
    pub spec: EndpointSpec,
    #[serde(rename = "Ports", skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<PortConfig>,
    #[serde(rename = "VirtualIPs", skip_serializing_if = "Vec::is_empty")]
    pub virtual_ips: Vec<EndpointVirtualIp>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EndpointVirtualIp {
    #[serde(rename = "NetworkID", skip_serializing_if = "empty")]
    pub network_id: String,
    #[serde(rename = "Addr", skip_serializing_if = "empty")]
    pub addr: String,
}

/// Answer to `POST /services/create`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceCreateResponse {
    #[serde(rename = "ID", skip_serializing_if = "empty")]
    pub id: String,
    #[serde(rename = "Warnings")]
    pub warnings: Option<Vec<String>>,
}

/// Answer to `POST /services/{id}/update`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceUpdateResponse {
    #[serde(rename = "Warnings")]
    pub warnings: Option<Vec<String>>,
}
