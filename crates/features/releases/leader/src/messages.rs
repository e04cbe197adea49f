//! What a manager's API sends to the leader.

use serde::{Deserialize, Serialize};
use skep_objects::release::{Dependencies, Options, RollbackRequest, StackRequest};
use skep_objects::stack::{Stack, SurveyRequest};
use skep_objects::swarmkit::{ConfigSpec, NetworkSpec, SecretSpec, ServiceSpec};
use skep_store::records::Protobuf;

#[derive(Debug, Serialize, Deserialize)]
pub struct Submission {
    pub stack: String,
    pub action: Action,
    /// The name of the key, if a deployer has sent it.
    #[serde(default)]
    pub deployer: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Action {
    Deploy(Deployment),
    /// Changes nothing.
    Check(Deployment, NewObjects),
    RollBack(RollbackRequest),
    /// Is answered with a [`skep_objects::stack::Survey`].
    Survey(SurveyRequest),
    /// Stores the record of a stack whose services are updated one by one.
    Record(Stack),
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Deployment {
    pub options: Options,
    /// Without dependencies, a service keeps those of the last release.
    pub services: Vec<(Protobuf<ServiceSpec>, Option<Dependencies>)>,
    #[serde(default)]
    pub stack: Option<Box<StackRequest>>,
}

/// What the client creates between the check and the deployment.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct NewObjects {
    pub networks: Vec<Protobuf<NetworkSpec>>,
    pub secrets: Vec<Protobuf<SecretSpec>>,
    pub configs: Vec<Protobuf<ConfigSpec>>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Query {
    pub stack: String,
    /// Selects one release instead of the whole history.
    pub number: Option<u64>,
    /// Waits some seconds for that release to end, or to have more lines in its log.
    pub after_lines: Option<usize>,
}
