//! Requests attachments to swarm networks from the managers, on behalf of the engine.

use std::convert::Infallible;
use std::sync::Weak;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use skep_agent::SessionState;
use skep_engine::{AttachRequest, Attacher, Attachment, EngineError, PendingRequest};
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::update_task_status_request::TaskStatusUpdate;
use skep_objects::swarmkit::{
    AttachNetworkRequest, DetachNetworkRequest, GetNetworkRequest, Network,
    NetworkAttachmentConfig, TaskState, TaskStatus, UpdateTaskStatusRequest,
};
use skep_objects::{ErrorKind, attachment_names};
use skep_rpc::{
    Backoff, BootstrapError, kind_of, rpc_text, skep_v1::networks_client::NetworksClient,
    swarmkit::dispatcher_client::DispatcherClient,
    swarmkit::resource_allocator_client::ResourceAllocatorClient,
};
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::SwarmNode;
use crate::error::SwarmError;
use crate::membership::MembershipState;
use crate::swarm_node::Inner;

/// How many managers are asked for a network that is looked up, and how long that may take.
const LOOKUP_ATTEMPTS: usize = 3;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);
/// By this time a dockerd has given an attachment its address.
const ASSIGNMENT_DELAY: Duration = Duration::from_secs(1);

/// A request to the managers.
#[derive(Debug)]
enum AttachmentRequest {
    Attach(AttachNetworkRequest),
    Detach(DetachNetworkRequest),
}

impl AttachmentRequest {
    /// The attachment's id.
    async fn send(&self, channel: Channel) -> Result<String, Status> {
        let mut client = ResourceAllocatorClient::new(channel);
        match self {
            Self::Attach(request) => {
                let answer = client.attach_network(request.clone()).await?;
                Ok(answer.into_inner().attachment_id)
            }
            Self::Detach(request) => {
                client.detach_network(request.clone()).await?;
                Ok(request.attachment_id.clone())
            }
        }
    }
}

/// The node as the engine's client for attachments. It holds only a weak reference to the node.
pub struct NodeAttacher(Weak<Inner>);

impl std::fmt::Debug for NodeAttacher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("NodeAttacher")
    }
}

impl NodeAttacher {
    fn node(&self) -> Result<SwarmNode, EngineError> {
        let node = self.0.upgrade().map(|inner| SwarmNode { inner });
        node.ok_or_else(|| refused(&SwarmError::NotMember))
    }
}

impl Attacher for NodeAttacher {
    fn attach<'a>(
        &'a self,
        request: &'a AttachRequest,
        pending: &'a PendingRequest,
    ) -> BoxFuture<'a, Result<Attachment, EngineError>> {
        async move { self.node()?.attach(request, pending).await }.boxed()
    }

    fn rename<'a>(
        &'a self,
        attachment: &'a str,
        request: &'a AttachRequest,
    ) -> BoxFuture<'a, Result<(), EngineError>> {
        async move {
            let node = self.node()?;
            let named = node.request_attachment(request).await?;
            if named != attachment {
                // dockerd creates a new attachment for each request, and does not support names.
                node.detach(&named).await?;
            }
            Ok(())
        }
        .boxed()
    }

    fn detach<'a>(&'a self, attachment: &'a str) -> BoxFuture<'a, Result<(), EngineError>> {
        async move { self.node()?.detach(attachment).await }.boxed()
    }
}

impl SwarmNode {
    /// This node, for its engine's containers.
    pub fn attacher(&self) -> NodeAttacher {
        NodeAttacher(std::sync::Arc::downgrade(&self.inner))
    }

    async fn attach(
        &self,
        request: &AttachRequest,
        pending: &PendingRequest,
    ) -> Result<Attachment, EngineError> {
        let attachments = &self.inner.config.attachments;
        let mut asked = None;
        let asking = async {
            loop {
                pending.await_only(None);
                let id = asked
                    .insert(self.request_attachment(request).await?)
                    .clone();
                pending.await_only(Some(&id));
                let given = tokio::select! {
                    given = attachments.given(&id) => given,
                    never = self.assign_to_self(&id) => match never {},
                };
                match given {
                    Some(network) => return Ok(Attachment { id, network }),
                    // An earlier attachment, which the managers do not know to have ended yet, or one without an address.
                    None => self.detach(&id).await?,
                }
            }
        };
        let given = tokio::time::timeout(self.inner.config.connect_timeout, asking).await;
        if let Ok(given) = given {
            return given;
        }
        let mut text =
            "attaching to network failed, the leader's log may say why: context deadline exceeded"
                .to_owned();
        if let Some(id) = asked {
            // skep's managers answer a repeated request with the cause.
            match self.request_attachment(request).await {
                Err(cause) => text = format!("{text} ({cause})"),
                Ok(other) if other != id => self.detach(&other).await?,
                Ok(_) => {}
            }
            self.detach(&id).await?;
        }
        let kind = ErrorKind::Unavailable;
        Err(EngineError::Refused { kind, text })
    }

    /// A dockerd that leads leaves an attachment pending while its node is paused or drained. It sends the task to the node
    /// once the node itself has reported it as assigned.
    async fn assign_to_self(&self, attachment: &str) -> Infallible {
        let mut attempt = 0;
        loop {
            tokio::time::sleep(ASSIGNMENT_DELAY).await;
            let Some(session) = self
                .session()
                .filter(|_| self.is_paused_or_drained() && !self.has_skep_leader())
            else {
                continue;
            };
            let request = UpdateTaskStatusRequest {
                session_id: session.id,
                updates: vec![TaskStatusUpdate {
                    task_id: attachment.to_owned(),
                    status: Some(TaskStatus::with_state(TaskState::Assigned)),
                }],
            };
            // The caller's deadline reports an attachment that does not arrive.
            if let Ok(channel) = self.channel(attempt).await {
                let _ = DispatcherClient::new(channel)
                    .update_task_status(request)
                    .await;
            }
            attempt += 1;
        }
    }

    /// Whether the leader is known to run skep, and not dockerd.
    pub fn has_skep_leader(&self) -> bool {
        self.session()
            .is_some_and(|session| session.has_skep_leader)
    }

    pub fn is_paused_or_drained(&self) -> bool {
        let spec = self.session().and_then(|session| session.node?.spec);
        spec.is_some_and(|spec| spec.availability() != Availability::Active)
    }

    fn session(&self) -> Option<SessionState> {
        match &*self.membership() {
            MembershipState::Member(member) => Some(member.status.borrow().session.clone()),
            MembershipState::Inactive | MembershipState::Locked | MembershipState::Broken(..) => {
                None
            }
        }
    }

    /// Requests an attachment, or new names for an existing one. Returns the attachment's id.
    async fn request_attachment(&self, wanted: &AttachRequest) -> Result<String, EngineError> {
        let container_id = if self.has_skep_leader() {
            wanted.container.clone()
        } else {
            attachment_names::append(&wanted.container, &wanted.names)
        };
        let config = NetworkAttachmentConfig {
            target: wanted.network.clone(),
            aliases: wanted.names.clone(),
            addresses: wanted.addresses.clone(),
            driver_attachment_opts: wanted.driver_opts.clone(),
        };
        let request = AttachmentRequest::Attach(AttachNetworkRequest {
            config: Some(config),
            container_id,
        });
        self.call(&request).await?.map_err(|status| {
            let said = rpc_text(&status);
            EngineError::Refused {
                kind: kind_of(status.code()),
                text: format!("Could not attach to network {}: {said}", wanted.network),
            }
        })
    }

    async fn detach(&self, attachment: &str) -> Result<(), EngineError> {
        let request = AttachmentRequest::Detach(DetachNetworkRequest {
            attachment_id: attachment.to_owned(),
        });
        match self.call(&request).await? {
            Err(status) if status.code() != Code::NotFound => Err(EngineError::Refused {
                kind: kind_of(status.code()),
                text: rpc_text(&status),
            }),
            _ => Ok(()),
        }
    }

    /// Sends the request to one manager after the other, once this node is active, until one gives an
    /// answer other than "unavailable". A new leader may not know this node yet.
    async fn call(
        &self,
        request: &AttachmentRequest,
    ) -> Result<Result<String, Status>, EngineError> {
        self.ready().await.map_err(|error| refused(&error))?;
        let until = Instant::now() + self.inner.config.connect_timeout;
        let mut backoff = Backoff::doubling(Duration::from_millis(50), Duration::from_secs(1));
        let mut attempt = 0;
        loop {
            let answer = match self.channel(attempt).await {
                Ok(channel) => Ok(request.send(channel).await),
                Err(error) => Err(refused(&error)),
            };
            let is_over = match &answer {
                Ok(Err(status)) => status.code() != Code::Unavailable,
                Ok(Ok(_)) => true,
                Err(error) => error.kind() != ErrorKind::Unavailable,
            };
            if is_over || Instant::now() >= until {
                return answer;
            }
            tokio::time::sleep(backoff.next_delay()).await;
            attempt += 1;
        }
    }

    /// Looks up an attachable network on a manager; `None` if none answers in time. dockerd does not support
    /// the request.
    pub async fn network(&self, reference: &str) -> Option<Network> {
        let asking = async {
            for attempt in 0..LOOKUP_ATTEMPTS {
                let Ok(channel) = self.channel(attempt).await else {
                    continue;
                };
                let request = GetNetworkRequest {
                    network_id: reference.to_owned(),
                    ..GetNetworkRequest::default()
                };
                match NetworksClient::new(channel).find(request).await {
                    Ok(found) => return found.into_inner().network,
                    Err(status) if status.code() == Code::Unavailable => {}
                    Err(_) => return None,
                }
            }
            None
        };
        tokio::time::timeout(LOOKUP_TIMEOUT, asking)
            .await
            .ok()
            .flatten()
    }

    /// A channel to a manager with this node's identity: to the manager in this process, or to a known
    /// one.
    pub(crate) async fn channel(&self, attempt: usize) -> Result<Channel, SwarmError> {
        let (identity, manager, remotes) = {
            let membership = self.membership();
            let MembershipState::Member(member) = &*membership else {
                return Err(SwarmError::NotMember);
            };
            let manager = member.manager.borrow().clone();
            let status = member.status.borrow();
            let identity = status.identity.clone().ok_or(SwarmError::NotMember)?;
            (identity, manager, status.remotes.clone())
        };
        if let Some(manager) = manager {
            let channel = skep_rpc::connect_local(&manager.local_dialer());
            return Ok(channel.map_err(BootstrapError::from)?);
        }
        let peer = remotes.get(attempt % remotes.len().max(1));
        let peer = peer.ok_or(SwarmError::ManagerNotReady)?;
        let channel = skep_rpc::connect(&peer.addr, &identity).await;
        Ok(channel.map_err(BootstrapError::from)?)
    }
}

fn refused(error: &SwarmError) -> EngineError {
    EngineError::Refused {
        kind: error.kind(),
        text: error.to_string(),
    }
}
