//! Attachments of containers outside services to the swarm's networks.
//!
//! The managers answer a request with a task for this node, the attachment. The agent follows that task
//! and the engine follows the container. Both find each other here by the attachment's id. An
//! attachment is over when no container uses it or is about to use it.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use skep_objects::ErrorKind;
use skep_objects::swarmkit::NetworkAttachment;
use tokio::sync::watch;

use super::Networks;
use crate::error::{EngineError, Result};

/// How long a container that starts with the daemon waits until this node is active in the swarm.
const SWARM_START_TIMEOUT: Duration = Duration::from_secs(20);

/// What a container wants of a swarm network.
#[derive(Debug, Clone, Default)]
pub struct AttachRequest {
    /// The network's id, name, or the beginning of its id.
    pub network: String,
    /// The container's id.
    pub container: String,
    /// What others on the network call it, its own name first.
    pub names: Vec<String>,
    /// Addresses that its user wants.
    pub addresses: Vec<String>,
    /// `--network driver-opt`.
    pub driver_opts: BTreeMap<String, String>,
}

/// An attachment that the managers created.
#[derive(Debug, Clone)]
pub struct Attachment {
    /// Id of the attachment's task.
    pub id: String,
    /// The network, which this host has by now, with the container's addresses.
    pub network: NetworkAttachment,
}

/// Asks the swarm's managers for attachments to its networks.
pub trait Attacher: std::fmt::Debug + Send + Sync + 'static {
    /// Asks for an attachment, and tells `pending` which one the managers have named.
    fn attach<'a>(
        &'a self,
        request: &'a AttachRequest,
        pending: &'a PendingRequest,
    ) -> BoxFuture<'a, Result<Attachment>>;
    /// Updates the names of a container. The rest of the request is unchanged.
    fn rename<'a>(
        &'a self,
        attachment: &'a str,
        request: &'a AttachRequest,
    ) -> BoxFuture<'a, Result<()>>;
    /// Gives an attachment back.
    fn detach<'a>(&'a self, attachment: &'a str) -> BoxFuture<'a, Result<()>>;
}

/// The state of an attachment.
#[derive(Debug, Clone)]
enum AttachmentState {
    /// The managers created it, and the network exists on this host.
    Granted(NetworkAttachment),
    /// A container uses it.
    Held,
    /// It is over and will not be used again.
    Released,
}

#[derive(Debug, Default)]
struct AttachmentTable {
    /// The pending requests by container and request number, with the attachment that each waits for.
    /// Until the managers have named one, it may be any attachment of the container.
    pending: BTreeMap<(String, u64), Option<String>>,
    next_request: u64,
    by_id: BTreeMap<String, AttachmentState>,
}

impl AttachmentTable {
    fn is_awaited(&self, attachment: &str, container: &str) -> bool {
        let requests = (container.to_owned(), 0)..=(container.to_owned(), u64::MAX);
        self.pending
            .range(requests)
            .any(|(_, awaited)| awaited.as_deref().is_none_or(|id| id == attachment))
    }
}

/// All attachments of a host. Clones are the same.
#[derive(Debug, Clone, Default)]
pub struct Attachments(Arc<watch::Sender<AttachmentTable>>);

/// A pending request for a container. It ends when this is dropped.
#[derive(Debug)]
pub struct PendingRequest {
    all: Attachments,
    key: (String, u64),
}

impl PendingRequest {
    /// Says which attachment the request waits for, or `None` while the managers are being asked. The
    /// container's other unused attachments are then over, which frees their addresses for this one.
    pub fn await_only(&self, attachment: Option<&str>) {
        self.all.0.send_modify(|table| {
            let attachment = attachment.map(str::to_owned);
            table.pending.insert(self.key.clone(), attachment);
        });
    }
}

impl Drop for PendingRequest {
    fn drop(&mut self) {
        self.all
            .0
            .send_modify(|table| drop(table.pending.remove(&self.key)));
    }
}

impl Attachments {
    /// Registers a request. Its attachment is not considered abandoned meanwhile.
    pub(crate) fn ask(&self, container: &str) -> PendingRequest {
        let mut key = (container.to_owned(), 0);
        self.0.send_modify(|table| {
            table.next_request += 1;
            key.1 = table.next_request;
            table.pending.insert(key.clone(), None);
        });
        PendingRequest {
            all: self.clone(),
            key,
        }
    }

    /// A container uses the attachment from now on.
    pub(crate) fn hold(&self, attachment: &str) {
        self.set(attachment, AttachmentState::Held);
    }

    /// Marks an attachment as released by its container. Returns whether it was in use.
    pub(crate) fn release(&self, attachment: &str) -> bool {
        self.0.send_if_modified(|table| {
            let state = table.by_id.get_mut(attachment);
            let had = state.filter(|state| !matches!(state, AttachmentState::Released));
            had.map(|state| *state = AttachmentState::Released)
                .is_some()
        })
    }

    fn is_held(&self, attachment: &str) -> bool {
        matches!(
            self.0.borrow().by_id.get(attachment),
            Some(AttachmentState::Held)
        )
    }

    /// Called when the attachment's task starts. The network exists on this host, and the container's
    /// addresses are known.
    pub fn give(&self, attachment: &str, network: NetworkAttachment) {
        self.set(attachment, AttachmentState::Granted(network));
    }

    /// Called instead of [`Attachments::give`] if the task cannot start.
    pub fn withhold(&self, attachment: &str) {
        self.set(attachment, AttachmentState::Released);
    }

    /// The managers' task is gone.
    pub fn forget(&self, attachment: &str) {
        self.0
            .send_if_modified(|table| table.by_id.remove(attachment).is_some());
    }

    /// Waits until the managers create the attachment. Returns nothing if it is over before that.
    pub async fn given(&self, attachment: &str) -> Option<NetworkAttachment> {
        let mut table = self.0.subscribe();
        let decided = |table: &AttachmentTable| {
            let state = table.by_id.get(attachment);
            state.is_some_and(|state| !matches!(state, AttachmentState::Held))
        };
        let table = table.wait_for(decided).await.ok()?;
        match table.by_id.get(attachment) {
            Some(AttachmentState::Granted(network)) => Some(network.clone()),
            _ => None,
        }
    }

    /// Waits until no container uses the attachment or is about to use it.
    pub fn over(&self, attachment: &str, container: &str) -> impl Future<Output = ()> + Send {
        let (all, attachment) = (self.clone(), attachment.to_owned());
        let container = container.to_owned();
        async move {
            let mut table = all.0.subscribe();
            let is_over = |table: &AttachmentTable| match table.by_id.get(&attachment) {
                Some(AttachmentState::Held) => false,
                Some(AttachmentState::Granted(_)) => !table.is_awaited(&attachment, &container),
                Some(AttachmentState::Released) | None => true,
            };
            // This fails only if the sender is dropped, and `all` keeps it alive.
            let _ = table.wait_for(is_over).await;
            all.set(&attachment, AttachmentState::Released);
        }
    }

    fn set(&self, attachment: &str, state: AttachmentState) {
        self.0
            .send_modify(|table| drop(table.by_id.insert(attachment.to_owned(), state)));
    }
}

impl Networks {
    /// Sets the client that sends requests to the managers. Until then, containers that need
    /// attachments wait.
    pub fn set_attacher(&self, attacher: Arc<dyn Attacher>) {
        self.0.attacher.send_replace(Some(attacher));
    }

    /// The attachments of this host's containers.
    #[must_use]
    pub fn attachments(&self) -> &Attachments {
        &self.0.attachments
    }

    /// Whether this host belongs to a swarm, even if its node is not running yet.
    pub(crate) fn is_in_swarm(&self) -> bool {
        self.state().swarm.is_some() || self.0.dir.join("swarm").exists()
    }

    pub(crate) async fn attacher(&self) -> Result<Arc<dyn Attacher>> {
        let mut attacher = self.0.attacher.subscribe();
        let there =
            tokio::time::timeout(SWARM_START_TIMEOUT, attacher.wait_for(Option::is_some)).await;
        let there = there.ok().and_then(std::result::Result::ok);
        there.and_then(|attacher| attacher.clone()).ok_or_else(|| {
            EngineError::refused(ErrorKind::Unavailable, "This node is not part of a swarm")
        })
    }

    /// Disconnects the container whose attachment the managers have ended.
    ///
    /// # Errors
    /// It cannot be taken off.
    pub async fn take_off(&self, attachment: &str) -> Result<()> {
        // A container that has ended is to join again when it starts.
        if !self.0.attachments.is_held(attachment) {
            return Ok(());
        }
        self.containers()?.end_attachment(attachment).await
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    fn network(address: &str) -> NetworkAttachment {
        NetworkAttachment {
            addresses: vec![address.to_owned()],
            ..NetworkAttachment::default()
        }
    }

    #[test]
    fn an_attachment_is_over_when_its_container_leaves_it() {
        let all = Attachments::default();
        let asking = all.ask("c");
        let mut over = Box::pin(all.over("t", "c"));
        all.give("t", network("10.0.1.3/24"));
        let given = all.given("t").now_or_never().unwrap().unwrap();
        assert_eq!(given.addresses, ["10.0.1.3/24"]);
        assert!((&mut over).now_or_never().is_none());
        all.hold("t");
        drop(asking);
        assert!((&mut over).now_or_never().is_none());
        assert!(all.release("t"));
        assert!(!all.release("t"), "it is given back once");
        assert!(over.now_or_never().is_some());
    }

    #[test]
    fn an_earlier_attachment_is_over_once_the_managers_name_another() {
        let all = Attachments::default();
        let asking = all.ask("c");
        all.give("earlier", network("10.0.1.3/24"));
        all.give("new", network("10.0.1.4/24"));
        let mut earlier = Box::pin(all.over("earlier", "c"));
        let mut new = Box::pin(all.over("new", "c"));
        assert!((&mut earlier).now_or_never().is_none());
        asking.await_only(Some("new"));
        assert!(earlier.now_or_never().is_some());
        assert!((&mut new).now_or_never().is_none());
    }

    #[test]
    fn what_nobody_takes_is_over() {
        let all = Attachments::default();
        // Of a container that ended while no daemon was there.
        assert!(all.over("old", "c").now_or_never().is_some());
        // The request was given up before the answer came.
        all.give("late", network("10.0.1.4/24"));
        assert!(all.over("late", "c").now_or_never().is_some());
        for attachment in ["old", "late"] {
            let given = all.given(attachment).now_or_never().unwrap();
            assert!(given.is_none(), "{attachment} is not given again");
        }
    }
}
