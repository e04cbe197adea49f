//! [`Fact`]: one thing that works on a host.

use std::fmt;

use serde::{Deserialize, Serialize};

const RETURN_TO_DATA: &str =
    "`skep service move --no-copy` returns it, or a constraint while a dockerd leads";

/// What a fact is about. Objects are known by name, because a rollback may give them other IDs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Subject {
    /// It exists if this node is a manager that can list the tasks.
    Swarm,
    Container(String),
    /// `slot` is a number, or the node's ID for a global service.
    Task {
        service: String,
        slot: String,
    },
    Volume(String),
    Network(String),
    Image(String),
    /// As the command that adds it.
    FirewallRule(String),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Property {
    Exists,
    Runs,
    /// A task has a running container on this host.
    RunsHere,
    /// A task with a volume or a bind mount uses those of this node.
    DataOn {
        node: String,
        hostname: String,
    },
    /// Only the digest of the value is recorded, because it may be a password.
    Setting {
        name: String,
        digest: String,
    },
    /// A setting of a network, with its value.
    NetworkSetting(String),
    ImageId(String),
    Mount {
        target: String,
        source: String,
        is_writable: bool,
    },
    Connected {
        network: String,
    },
    StaticAddress {
        network: String,
        address: String,
    },
    /// The container's name server resolves this name of it.
    Name(String),
    /// As `docker ps` shows it, without a host port that the engine has chosen.
    Publishes(String),
    Listens(u16),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Fact {
    pub subject: Subject,
    pub property: Property,
}

impl Subject {
    /// Whether it is a task that the swarm may place on any node.
    pub(crate) fn is_replica(&self) -> bool {
        matches!(self, Self::Task { slot, .. } if slot.parse::<u64>().is_ok())
    }

    #[must_use]
    pub fn with(&self, property: Property) -> Fact {
        Fact {
            subject: self.clone(),
            property,
        }
    }
}

impl Fact {
    /// The fact without which this one cannot hold. If both are missing, only that one is a difference.
    pub(crate) fn prerequisite(&self) -> Option<Fact> {
        let is_task = matches!(self.subject, Subject::Task { .. });
        let property = match self.property {
            Property::Exists | Property::RunsHere => return None,
            Property::Runs if is_task => return Some(Subject::Swarm.with(Property::Exists)),
            Property::DataOn { .. } => Property::Runs,
            _ if is_task => Property::RunsHere,
            Property::Runs
            | Property::Setting { .. }
            | Property::NetworkSetting(_)
            | Property::ImageId(_)
            | Property::Mount { .. } => Property::Exists,
            Property::Connected { .. }
            | Property::StaticAddress { .. }
            | Property::Name(_)
            | Property::Publishes(_)
            | Property::Listens(_) => Property::Runs,
        };
        Some(self.subject.with(property))
    }

    /// Whether it begins to hold only some time after the engine has started.
    pub(crate) fn needs_time(&self) -> bool {
        self.subject == Subject::Swarm
            || matches!(
                self.property,
                Property::Runs | Property::RunsHere | Property::Name(_) | Property::Listens(_)
            )
    }

    /// The sentence for a fact that no longer holds.
    #[must_use]
    pub fn as_difference(&self) -> String {
        let difference = match &self.property {
            Property::Exists if self.subject == Subject::Swarm => "does not answer".to_owned(),
            Property::Exists => "is missing".to_owned(),
            Property::Runs => "does not run".to_owned(),
            // A replica without data is announced.
            Property::RunsHere if self.subject.is_replica() => {
                format!("does not run on this host, which has its data. {RETURN_TO_DATA}")
            }
            Property::RunsHere => "does not run on this host".to_owned(),
            Property::DataOn { hostname, .. } => {
                format!(
                    "runs on another node than {hostname}, which has its data. {RETURN_TO_DATA}"
                )
            }
            Property::Setting { name, .. } => format!("has another value of {name}"),
            Property::NetworkSetting(setting) => format!("has lost its setting {setting}"),
            Property::ImageId(id) => format!("no longer has the image {id}"),
            Property::Mount {
                target,
                source,
                is_writable,
            } => {
                let mode = if *is_writable { "rw" } else { "ro" };
                format!("has lost its mount {source}:{target}:{mode}")
            }
            Property::Connected { network } => format!("is not connected to {network}"),
            Property::StaticAddress { network, address } => {
                format!("has lost its address {address} on {network}")
            }
            Property::Name(name) => format!("has lost its name {name}"),
            Property::Publishes(port) => format!("does not publish {port}"),
            Property::Listens(port) => format!("does not listen on its published port {port}"),
        };
        format!("The {} {difference}", self.subject)
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Swarm => write!(f, "swarm"),
            Self::Container(name) => write!(f, "container {name}"),
            Self::Task { service, slot } => write!(f, "task {service}.{slot}"),
            Self::Volume(name) => write!(f, "volume {name}"),
            Self::Network(name) => write!(f, "network {name}"),
            Self::Image(name) => write!(f, "tag {name}"),
            Self::FirewallRule(command) => write!(f, "firewall rule `{command}`"),
        }
    }
}
