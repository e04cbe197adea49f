//! Attaches containers outside services to networks of the swarm: `docker run --network <attachable
//! overlay>`.
//!
//! The container gets a task without a service on its own node. So the allocator gives it an
//! address, and the endpoint tables include it.

mod server;

use std::sync::Arc;

use prost::Message;
use skep_objects::{
    attachment_names,
    ids::new_id,
    swarmkit::{
        Annotations, AttachNetworkRequest, Network, NetworkAttachmentConfig, NetworkAttachmentSpec,
        Task, TaskSpec, TaskState, TaskStatus, task_spec::Runtime,
    },
};
use skep_store::{Tx, TxError, View};
use tonic::Status;

pub use server::ResourceServer;

use crate::orchestrator::slot::is_live;

/// The most containers that one node may attach.
const MAX_ATTACHMENTS: usize = 1024;
/// The largest request, with aliases, addresses and options.
const MAX_CONFIG_BYTES: usize = 16 << 10;
/// The longest container id. Engines' ids have 64 bytes.
const MAX_ID_BYTES: usize = 256;

/// Why a container cannot be attached.
#[derive(Debug, Clone, thiserror::Error)]
pub enum AttachError {
    /// The request names no network.
    #[error("invalid argument")]
    Argument,
    /// The network does not exist.
    #[error("network {0} not found")]
    Network(String),
    /// Only services may use the network.
    #[error("network {0} not manually attachable")]
    NotAttachable(String),
    /// The attachment does not exist.
    #[error("attachment {0} not found")]
    Attachment(String),
    /// The attachment belongs to another node.
    #[error("attachment {attachment} doesn't belong to this node {node}")]
    OtherNode {
        /// The attachment's id.
        attachment: String,
        /// The requesting node.
        node: String,
    },
    /// The request is too large.
    #[error("network attachment of {bytes} bytes is larger than {MAX_CONFIG_BYTES} bytes")]
    TooLarge { bytes: usize },
    /// The node has too many attachments.
    #[error("node {0} has {MAX_ATTACHMENTS} network attachments, the most that a node may have")]
    TooMany(String),
    /// The answer to a repeated request while the attachment has no address.
    #[error("{0}")]
    Unallocated(String),
    /// The store refuses the change.
    #[error(transparent)]
    Store(#[from] TxError),
}

impl From<AttachError> for Status {
    fn from(error: AttachError) -> Self {
        let text = error.to_string();
        match error {
            AttachError::Argument | AttachError::TooLarge { .. } => Status::invalid_argument(text),
            AttachError::TooMany(_) | AttachError::Unallocated(_) => {
                Status::resource_exhausted(text)
            }
            AttachError::Network(_) | AttachError::Attachment(_) => Status::not_found(text),
            AttachError::NotAttachable(_) | AttachError::OtherNode { .. } => {
                Status::permission_denied(text)
            }
            AttachError::Store(_) => Status::unknown(text),
        }
    }
}

/// Creates the task that attaches a container, and returns its id. If a skep node has the task, it gets the
/// names of this request.
pub fn attach(
    tx: &mut Tx,
    node: &str,
    request: AttachNetworkRequest,
) -> Result<String, AttachError> {
    let config = request.config.filter(|config| !config.target.is_empty());
    let mut config = config.ok_or(AttachError::Argument)?;
    let bytes = config.encoded_len();
    if bytes > MAX_CONFIG_BYTES {
        return Err(AttachError::TooLarge { bytes });
    }
    let container_id = attachment_names::container_id(&request.container_id).to_owned();
    if container_id.len() > MAX_ID_BYTES {
        return Err(AttachError::Argument);
    }
    let network = find(tx, &config.target);
    let network = network.ok_or_else(|| AttachError::Network(config.target.clone()))?;
    if !network.spec.as_ref().is_some_and(|spec| spec.attachable) {
        return Err(AttachError::NotAttachable(config.target.clone()));
    }
    config.target = network.id.clone();
    let view: &View = tx;
    let live = || attachments(view, node).filter(|(task, _)| is_live(task) && !task.has_stopped());
    // The request is repeated because the answer was lost, or the container was renamed.
    let known = live().find(|(task, attachment)| {
        attachment_names::container_id(&attachment.container_id) == container_id
            && config_of(task).is_some_and(|had| same(had, &config))
    });
    // A dockerd waits for the task to start, so one from before its restart or a rollback is of no use to it.
    let needs_new_task =
        container_id.is_empty() || view.node(node).is_some_and(|it| it.runs_dockerd());
    if let Some((task, _)) = known.filter(|_| !needs_new_task) {
        let status = task
            .status
            .as_ref()
            .filter(|it| it.state() == TaskState::New);
        if let Some(status) = status.filter(|it| !it.err.is_empty()) {
            return Err(AttachError::Unallocated(status.err.to_string()));
        }
        let id = task.id.clone();
        return rename(tx, &id, &config.aliases);
    }
    if live().count() >= MAX_ATTACHMENTS {
        return Err(AttachError::TooMany(node.to_owned()));
    }
    let spec = TaskSpec {
        runtime: Some(Runtime::Attachment(NetworkAttachmentSpec { container_id })),
        networks: vec![config],
        ..TaskSpec::default()
    };
    let task = Task {
        id: new_id(),
        node_id: node.into(),
        annotations: Some(Annotations::default().into()),
        service_annotations: Some(Annotations::default().into()),
        spec: Some(spec.into()),
        status: Some(TaskStatus {
            timestamp: Some(tx.now()),
            state: TaskState::New.into(),
            message: "created".into(),
            ..TaskStatus::default()
        }),
        desired_state: TaskState::Running.into(),
        ..Task::default()
    };
    Ok(tx.create_task(task)?.id.clone())
}

/// Finds a network by id, by name, or by the unique beginning of its id.
fn find<'a>(view: &'a View, target: &'a str) -> Option<&'a Arc<Network>> {
    let named = view
        .network(target)
        .or_else(|| view.network_by_name(target));
    named.or_else(|| {
        let mut begun = view.networks_by_id_prefix(target);
        begun.next().filter(|_| begun.next().is_none())
    })
}

fn config_of(task: &Task) -> Option<&NetworkAttachmentConfig> {
    task.spec.as_ref()?.networks.first()
}

/// Whether two requests are for the same attachment, whatever the container's names.
fn same(one: &NetworkAttachmentConfig, other: &NetworkAttachmentConfig) -> bool {
    let place = |config: &NetworkAttachmentConfig| NetworkAttachmentConfig {
        aliases: Vec::new(),
        ..config.clone()
    };
    place(one) == place(other)
}

fn rename(tx: &mut Tx, task: &str, names: &[String]) -> Result<String, AttachError> {
    let task = tx.edit::<Task>(task, |task| {
        for attachment in &mut task.networks {
            attachment.aliases = names.to_vec();
        }
        for config in task.spec.iter_mut().flat_map(|spec| &mut spec.networks) {
            config.aliases = names.to_vec();
        }
    })?;
    Ok(task.id.clone())
}

/// Finds an attachable network. Clients look it up before they attach a container.
pub fn find_attachable(view: &View, reference: &str) -> Result<Network, AttachError> {
    let network = find(view, reference)
        .filter(|network| network.spec.as_ref().is_some_and(|spec| spec.attachable));
    let network = network.ok_or_else(|| AttachError::Network(reference.to_owned()))?;
    Ok((**network).clone())
}

/// The node's tasks that attach containers.
fn attachments<'a>(
    view: &'a View,
    node: &str,
) -> impl Iterator<Item = (&'a Task, &'a NetworkAttachmentSpec)> {
    view.tasks_by_node(node).filter_map(|task| {
        match task.spec.as_ref().and_then(|spec| spec.runtime.as_ref()) {
            Some(Runtime::Attachment(attachment)) => Some((&**task, attachment)),
            _ => None,
        }
    })
}

/// Removes the task that attaches a container.
pub fn detach(tx: &mut Tx, node: &str, attachment: &str) -> Result<(), AttachError> {
    if attachment.is_empty() {
        return Err(AttachError::Argument);
    }
    let task = tx.task(attachment);
    let task = task.ok_or_else(|| AttachError::Attachment(attachment.to_owned()))?;
    if task.node_id != node {
        let (attachment, node) = (attachment.to_owned(), node.to_owned());
        return Err(AttachError::OtherNode { attachment, node });
    }
    tx.remove_task(attachment)?;
    Ok(())
}

#[cfg(test)]
mod tests;
