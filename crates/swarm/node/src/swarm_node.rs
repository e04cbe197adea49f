//! [`SwarmNode`]: this host as a node, in a swarm or not.

use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::{RwLock, RwLockReadGuard};
use skep_rpc::swarmkit::control_server::Control;
use tokio::sync::{Mutex, watch};
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::{info, warn};

use crate::address::AddressEvents;
use crate::address_change::{current_addresses, moved};
use crate::config::SwarmConfig;
use crate::error::SwarmError;
use crate::member::{self, SwarmContact};
use crate::membership::{MembershipState, resume};
use crate::state::StateDir;

/// This node's membership. A cheap clone.
#[derive(Clone)]
pub struct SwarmNode {
    pub(crate) inner: Arc<Inner>,
}

pub(crate) struct Inner {
    pub(crate) config: Arc<SwarmConfig>,
    pub(crate) dir: StateDir,
    /// One change at a time; readers look at `membership` meanwhile.
    pub(crate) change: Mutex<()>,
    pub(crate) membership: RwLock<MembershipState>,
    /// Whether the membership that the daemon found on disk has reached its swarm, or has failed to do
    /// so in time.
    settled: watch::Receiver<bool>,
    /// Ends [`watch_addresses`].
    _watching: DropGuard,
}

impl std::fmt::Debug for SwarmNode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SwarmNode")
            .field("config", &self.inner.config)
            .finish()
    }
}

impl SwarmNode {
    /// Resumes the stored membership, in the background.
    pub async fn open(config: SwarmConfig) -> Self {
        let config = Arc::new(config);
        let dir = StateDir::new(config.state_dir.clone());
        // Before the addresses are read, so that no change is missed.
        let events = AddressEvents::subscribe();
        let membership = resume(&config, &dir, None, false);
        if let MembershipState::Broken(_, error) = &membership {
            warn!(%error, "this node cannot take part in its swarm");
        }
        let (sender, settled) = watch::channel(false);
        match &membership {
            MembershipState::Member(member) => {
                skep_async::spawn(settle(member.contact(), config.connect_timeout, sender));
            }
            MembershipState::Inactive | MembershipState::Locked | MembershipState::Broken(..) => {
                sender.send_replace(true);
            }
        }
        let stop = CancellationToken::new();
        let inner = Inner {
            config,
            dir,
            change: Mutex::default(),
            membership: RwLock::new(membership),
            settled,
            _watching: stop.clone().drop_guard(),
        };
        let node = Self {
            inner: Arc::new(inner),
        };
        if node.is_expired() {
            skep_async::spawn(await_clock(Arc::downgrade(&node.inner)));
        }
        skep_async::spawn(watch_addresses(Arc::downgrade(&node.inner), events, stop));
        node
    }

    /// Starts a node whose address has appeared, and restarts one whose interface has a new address. A
    /// running node that only lacks its address continues, because a VPN may be restarting.
    async fn follow_addresses(&self) {
        let _change = self.inner.change.lock().await;
        let is_stopped = self.membership().missing_address().is_some();
        let (before, is_waiting) = match &*self.membership() {
            MembershipState::Member(member) => (member.settings.clone(), member.lacked_address),
            MembershipState::Broken(settings, _) if is_stopped => (settings.clone(), true),
            _ => return,
        };
        let config = Arc::clone(&self.inner.config);
        let read = skep_async::spawn_blocking(move || current_addresses(&config).ok());
        let Ok(Some(addresses)) = read.await else {
            return;
        };
        if !moved(&before, &addresses).is_ok_and(|now| is_waiting || now != before) {
            return;
        }
        let kek = self.membership().kek();
        let reason = SwarmError::Ended("the node restarts with a new address".to_owned());
        self.replace(MembershipState::Broken(before, Arc::new(reason)))
            .await;
        let membership = resume(&self.inner.config, &self.inner.dir, kek, false);
        if let MembershipState::Broken(_, error) = &membership {
            warn!(%error, "this node cannot take part in its swarm");
        }
        self.replace(membership).await;
        if self.is_expired() {
            skep_async::spawn(await_clock(Arc::downgrade(&self.inner)));
        }
    }

    /// Waits after a start of the daemon until the node has reached its swarm, or a timeout. Without
    /// this, early requests would be told that there is no swarm.
    pub async fn settled(&self) {
        let mut settled = self.inner.settled.clone();
        // The wait also ends if the sender is dropped.
        let _ = settled.wait_for(|is_settled| *is_settled).await;
    }

    pub(crate) fn membership(&self) -> RwLockReadGuard<'_, MembershipState> {
        self.inner.membership.read()
    }

    /// Whether the certificate expired while the node was offline.
    pub(crate) fn is_expired(&self) -> bool {
        let membership = self.membership();
        matches!(&*membership, MembershipState::Broken(_, error) if matches!(**error, SwarmError::CertificatesExpired))
    }

    /// Waits until the member is active.
    pub(crate) async fn ready(&self) -> Result<(), Arc<SwarmError>> {
        let status = match &*self.membership() {
            MembershipState::Member(member) => member.status.clone(),
            MembershipState::Broken(_, error) => return Err(Arc::clone(error)),
            MembershipState::Inactive | MembershipState::Locked => {
                return Err(Arc::new(SwarmError::NotMember));
            }
        };
        member::ready(status).await
    }

    pub(crate) async fn replace(&self, membership: MembershipState) {
        let old = std::mem::replace(&mut *self.inner.membership.write(), membership);
        if let MembershipState::Member(member) = old {
            member.stop().await;
        }
    }

    /// The control API of the manager in this node, or why there is none.
    pub fn control(&self) -> Result<Arc<dyn Control>, SwarmError> {
        Ok(self.membership().manager()?.control())
    }

    /// This node's id; none outside a swarm.
    pub fn node_id(&self) -> Option<String> {
        match &*self.membership() {
            MembershipState::Member(member) => {
                let status = member.status.borrow();
                status.identity.as_ref().map(|i| i.node_id().to_owned())
            }
            MembershipState::Inactive | MembershipState::Locked | MembershipState::Broken(..) => {
                None
            }
        }
    }

    /// The socket of a storage driver on this host that creates and attaches volumes.
    pub fn storage_driver(&self, name: &str) -> Option<PathBuf> {
        let volumes = self.inner.config.executor.volumes()?;
        volumes.drivers().controller(name)
    }

    /// Stops this process's part in the swarm; tasks keep running.
    pub async fn shutdown(&self) {
        let _change = self.inner.change.lock().await;
        self.replace(MembershipState::Inactive).await;
    }
}

/// Signals when a member has reached its swarm, or when it took too long.
async fn settle(contact: SwarmContact, timeout: Duration, settled: watch::Sender<bool>) {
    let _ = tokio::time::timeout(timeout, contact.wait_for_outcome()).await;
    settled.send_replace(true);
}

async fn watch_addresses(node: Weak<Inner>, events: AddressEvents, stop: CancellationToken) {
    while stop.run_until_cancelled(events.changed()).await.is_some() {
        if let Some(inner) = node.upgrade() {
            let node = SwarmNode { inner };
            node.follow_addresses().await;
        }
    }
}

/// Waits until an expired certificate is valid again, because a host may start with a wrong clock that
/// is corrected later. Ends when that happens or when the membership changes.
async fn await_clock(node: Weak<Inner>) {
    while let Some(inner) = node.upgrade() {
        let node = SwarmNode { inner };
        let change = node.inner.change.lock().await;
        if !node.is_expired() {
            return;
        }
        let config = &node.inner.config;
        let membership = resume(config, &node.inner.dir, None, false);
        if !matches!(&membership, MembershipState::Broken(..)) {
            info!("clock of this host was corrected, the node's certificate is valid again");
            node.replace(membership).await;
            return;
        }
        let pause = config.clock_check;
        drop(change);
        drop(node);
        tokio::time::sleep(pause).await;
    }
}

/// Returns the error itself if no one else holds it, otherwise its text.
pub(crate) fn unshared(error: Arc<SwarmError>) -> SwarmError {
    Arc::try_unwrap(error).unwrap_or_else(SwarmError::Shared)
}
