//! Renews a member's certificate, and follows the managers' trust roots and unlock key.

use std::time::Duration;

use skep_agent::SessionState;
use skep_objects::swarmkit::NodeRole;
use skep_objects::swarmkit::issuance_status::State as Issuance;
use skep_rpc::{
    Backoff, BootstrapError, Credentials, FilesError, IssuedCertificate, Kek, LocalDialer,
    NodeFiles, NodeIdentity, Remotes, RootBundle,
};
use time::OffsetDateTime;
use tokio::sync::{Notify, watch};
use tracing::{debug, info, warn};

use super::manager::{RunningManager, UnlockKey};
use super::supervise::CurrentManager;

/// Gives the CA time to process a role change before a certificate is requested.
const CA_DELAY: Duration = Duration::from_millis(500);
/// How long one renewal may take; the manager that was asked may be gone.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(20);

/// Renews one node's credentials.
pub(super) struct Renewer {
    pub(super) identity: NodeIdentity,
    pub(super) files: NodeFiles,
    pub(super) kek: watch::Sender<Option<Kek>>,
    pub(super) remotes: Remotes,
    pub(super) local: watch::Receiver<Option<LocalDialer>>,
    pub(super) manager: watch::Receiver<CurrentManager>,
    pub(super) session: watch::Receiver<SessionState>,
    /// Forces a renewal, regardless of what the managers report.
    pub(super) forced: Notify,
    /// The version of the unlock key that was applied last.
    pub(super) key_version: u64,
}

#[derive(Debug, thiserror::Error)]
enum RenewError {
    #[error(transparent)]
    Bootstrap(#[from] BootstrapError),
    #[error(transparent)]
    Files(#[from] FilesError),
    #[error("no manager is known")]
    NoManager,
    #[error("no manager issued it in time")]
    Deadline,
}

impl Renewer {
    /// Runs until dropped.
    pub(super) async fn run(mut self) {
        let mut backoff = Backoff::linear(
            Duration::from_secs(1),
            Duration::from_secs(2),
            Duration::from_secs(3600),
        );
        loop {
            self.wait().await;
            for is_local in [true, false].into_iter().cycle() {
                let renewed = tokio::time::timeout(RENEWAL_TIMEOUT, self.renew(is_local)).await;
                match renewed.unwrap_or(Err(RenewError::Deadline)) {
                    Ok(()) => {
                        backoff.reset();
                        break;
                    }
                    Err(error) => {
                        let delay = backoff.next_delay();
                        warn!(%error, ?delay, "certificate renewal failed, retrying");
                        self.pause(delay).await;
                    }
                }
            }
            // The CA still has the node's old role.
            if self.is_due() {
                tokio::time::sleep(backoff.next_delay()).await;
            }
        }
    }

    /// Waits for this duration, or until a new session with a manager is open.
    async fn pause(&self, delay: Duration) {
        let mut session = self.session.clone();
        let opened = async {
            let closed = session.wait_for(|session| !session.is_ready).await.is_ok();
            let opened = closed && session.wait_for(|session| session.is_ready).await.is_ok();
            if !opened {
                std::future::pending::<()>().await;
            }
        };
        let _ = tokio::time::timeout(delay, opened).await;
    }

    /// Returns when a renewal is due.
    async fn wait(&mut self) {
        let fraction = rand::random::<f64>();
        loop {
            self.follow().await;
            if self.is_due() {
                tokio::time::sleep(CA_DELAY).await;
                return;
            }
            let certificate = self.identity.current();
            let due = certificate.certificate().renewal_time(fraction);
            let delay = due - OffsetDateTime::now_utc();
            // Check again at least every hour, because clocks can jump.
            let delay = Duration::try_from(delay)
                .unwrap_or_default()
                .min(Duration::from_secs(3600));
            if delay.is_zero() {
                return;
            }
            let mut session = self.session.clone();
            tokio::select! {
                () = tokio::time::sleep(delay) => {}
                () = self.forced.notified() => return,
                () = self.unlock_key_changed() => {}
                changed = session.changed() => {
                    if changed.is_err() {
                        std::future::pending::<()>().await;
                    }
                }
            }
        }
    }

    /// Whether the certificate has to be replaced.
    fn is_due(&self) -> bool {
        let session = self.session.borrow();
        let Some(node) = &session.node else {
            return false;
        };
        let wants_rotation = node
            .certificate
            .as_ref()
            .and_then(|c| c.status.as_ref())
            .is_some_and(|s| s.state() == Issuance::Rotate);
        session.is_ready && (wants_rotation || node.role() != self.identity.role())
    }

    /// Adopts the roots and the unlock key from the managers.
    async fn follow(&mut self) {
        let root = self.session.borrow_and_update().root_ca.clone();
        let current = self.identity.current();
        if !root.is_empty() && root != current.roots().pem() {
            match RootBundle::from_pem(&root) {
                Ok(roots) => self.adopt_roots(roots, &current),
                Err(error) => warn!(%error, "managers sent root certificates that cannot be read"),
            }
        }
        let manager = self.manager.borrow().clone();
        if let Some(manager) = manager {
            let key = manager.unlock_key().borrow().clone();
            self.key_version = key.version;
            if let Err(error) = self.follow_unlock_key(&*manager, key).await {
                warn!(%error, "encrypting the key file with the swarm's unlock key failed");
            }
        }
    }

    fn adopt_roots(&self, roots: RootBundle, current: &Credentials) {
        let now = OffsetDateTime::now_utc();
        if let Err(error) = roots.validate(current.certificate(), now) {
            warn!(%error, "managers sent root certificates that did not issue this node's certificate");
            return;
        }
        let kek = self.kek.borrow().clone();
        let adopted = self
            .files
            .save_roots(&roots)
            .and_then(|()| self.files.load(kek.as_ref()));
        match adopted {
            Ok(credentials) => {
                info!("root CA replaced");
                self.identity.replace(credentials);
            }
            Err(error) => warn!(%error, "replacing the root CA failed"),
        }
    }

    async fn follow_unlock_key(
        &self,
        manager: &dyn RunningManager,
        key: UnlockKey,
    ) -> Result<(), RenewError> {
        let was_open = self.kek.borrow().is_none();
        self.set_kek(key.kek, key.version)?;
        let kek = self.kek.borrow().clone();
        if let (true, Some(kek)) = (was_open, kek) {
            manager.locked(&kek).await;
            // Replace the key that was stored unencrypted.
            self.forced.notify_one();
        }
        Ok(())
    }

    /// Returns when the managers' unlock key differs from the one applied last.
    async fn unlock_key_changed(&self) {
        let mut manager = self.manager.clone();
        let current = manager.borrow_and_update().clone();
        let newer = async {
            match current {
                Some(current) => {
                    let mut keys = current.unlock_key();
                    let is_over = keys
                        .wait_for(|key| key.version > self.key_version)
                        .await
                        .is_err();
                    if is_over {
                        std::future::pending::<()>().await;
                    }
                }
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = newer => {}
            changed = manager.changed() => {
                if changed.is_err() {
                    std::future::pending::<()>().await;
                }
            }
        }
    }

    fn set_kek(&self, kek: Option<Kek>, version: u64) -> Result<(), RenewError> {
        let old = self.kek.borrow().clone();
        if old != kek && self.files.set_kek(old.as_ref(), kek.as_ref(), version)? {
            // Docker's message: users who rotate keys wait for it before the next restart.
            info!(is_locked = kek.is_some(), "successfully rotated KEK");
            self.kek.send_replace(kek);
        }
        Ok(())
    }

    /// Every second attempt avoids the manager in this process, if another is known. That one may have been removed from
    /// the quorum without knowing it, and then only a worker's certificate ends it.
    async fn renew(&mut self, is_local: bool) -> Result<(), RenewError> {
        let current = self.identity.current();
        let known = self.remotes.peers();
        let own = known
            .iter()
            .filter(|peer| peer.node_id == self.identity.node_id());
        let own: Vec<&str> = own.map(|peer| &*peer.addr).collect();
        let is_local = is_local || own.len() == known.len();
        let local = self.local.borrow().clone().filter(|_| is_local);
        let (channel, addr) = match local {
            Some(dialer) => (
                skep_rpc::connect_local(&dialer).map_err(BootstrapError::from)?,
                None,
            ),
            None => {
                let peer = self.remotes.pick(&own).ok_or(RenewError::NoManager)?;
                let channel = skep_rpc::connect(&peer.addr, &self.identity).await;
                (channel.map_err(BootstrapError::from)?, Some(peer.addr))
            }
        };
        let renewed = skep_rpc::renew_certificate(channel, addr.as_deref(), current.roots()).await;
        let issued = match (renewed, addr) {
            // A rotation may have ended while this node was away.
            (Err(BootstrapError::Root(error)), Some(addr)) => {
                debug!(%error, "downloading the root CA again");
                let roots = skep_rpc::refresh_root(&addr, current.certificate()).await?;
                self.adopt_roots(roots, &current);
                return Err(BootstrapError::Root(error).into());
            }
            (renewed, _) => renewed?,
        };
        self.install(issued)
    }

    fn install(&self, issued: IssuedCertificate) -> Result<(), RenewError> {
        let IssuedCertificate {
            credentials,
            kek,
            kek_version,
        } = issued;
        let certificate = credentials.certificate();
        let old = self.kek.borrow().clone();
        let is_worker = certificate.role() == NodeRole::Worker;
        // Encrypt with the current unlock key. A new one is applied later, based on its version.
        let seal = if is_worker { None } else { old.clone() };
        self.files
            .save(credentials.key(), certificate, seal.as_ref())?;
        info!(
            role = certificate.role().as_str_name(),
            "certificate is renewed"
        );
        // A worker's unlock key is removed together with its raft log, which may still be in use.
        if !is_worker {
            self.set_kek(kek, kek_version)?;
        }
        self.identity.replace(credentials);
        Ok(())
    }
}
