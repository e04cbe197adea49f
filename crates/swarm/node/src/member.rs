//! A member as the rest of the node sees it: its status, its manager, its end. What it does is in
//! `member_run`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use skep_objects::swarmkit::NodeRole;
use skep_rpc::NodeFiles;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::SwarmConfig;
use crate::error::SwarmError;
use crate::member_run::MemberRun;
use crate::member_state::{MemberStatus, MembershipStart};
use crate::state::{Settings, StateDir};
use crate::supervise::CurrentManager;

/// Longer than managers take to elect a leader.
const ELECTION_TIME: Duration = Duration::from_secs(5);

pub(super) struct Member {
    pub(super) settings: Settings,
    /// It started without its address, so its overlay networks have another interface's MTU and source address.
    pub(super) lacked_address: bool,
    pub(super) status: watch::Receiver<MemberStatus>,
    pub(super) manager: watch::Receiver<CurrentManager>,
    stop: CancellationToken,
    /// The node is to leave the swarm, not only to stop.
    leaves: Arc<AtomicBool>,
    handle: JoinHandle<()>,
}

impl Member {
    pub(super) fn spawn(
        config: Arc<SwarmConfig>,
        settings: Settings,
        entry: MembershipStart,
    ) -> Self {
        let (status_sender, status) = watch::channel(MemberStatus::default());
        let (manager_sender, manager) = watch::channel(None);
        let stop = CancellationToken::new();
        let leaves = Arc::new(AtomicBool::new(false));
        let run = MemberRun {
            files: NodeFiles::new(&config.state_dir),
            dir: StateDir::new(config.state_dir.clone()),
            config,
            settings: settings.clone(),
            status: status_sender,
            manager: manager_sender,
            stop: stop.clone(),
            leaves: Arc::clone(&leaves),
        };
        let handle = skep_async::spawn(run.run(entry));
        Self {
            settings,
            lacked_address: false,
            status,
            manager,
            stop,
            leaves,
            handle,
        }
    }

    /// Whether the node's certificate is a manager's.
    pub(super) fn is_manager(&self) -> bool {
        let status = self.status.borrow();
        let identity = status.identity.as_ref();
        identity.is_some_and(|identity| identity.role() == NodeRole::Manager)
    }

    /// To wait until the member has reached its swarm.
    pub(super) fn contact(&self) -> SwarmContact {
        SwarmContact {
            status: self.status.clone(),
            manager: self.manager.clone(),
        }
    }

    /// Stops this process's part in the swarm; tasks keep running.
    pub(super) async fn stop(self) {
        self.stop.cancel();
        if let Err(error) = self.handle.await
            && error.is_panic()
        {
            std::panic::resume_unwind(error.into_panic());
        }
    }

    /// Ends the membership permanently: tasks are stopped and removed.
    pub(super) async fn leave(self) {
        self.leaves.store(true, Ordering::Relaxed);
        self.stop().await;
    }
}

/// Observes a member until it has reached its swarm or failed.
pub(super) struct SwarmContact {
    status: watch::Receiver<MemberStatus>,
    manager: watch::Receiver<CurrentManager>,
}

impl SwarmContact {
    /// Waits until the member is active or has failed. Also returns when its own manager has no leader
    /// for longer than an election takes, because then the quorum is lost and the user should be told.
    pub(super) async fn wait_for_outcome(self) {
        let SwarmContact {
            status,
            mut manager,
        } = self;
        let hopeless = async {
            if manager.wait_for(Option::is_some).await.is_ok() {
                tokio::time::sleep(ELECTION_TIME).await;
            }
        };
        tokio::select! {
            _ = ready(status) => {}
            () = hopeless => {}
        }
    }
}

/// Waits until a node is active: in session, and if it is a manager, serving.
pub(super) async fn ready(
    mut status: watch::Receiver<MemberStatus>,
) -> Result<(), Arc<SwarmError>> {
    let decided = |s: &MemberStatus| s.is_active || s.failure.is_some();
    match status.wait_for(decided).await {
        Ok(status) => status.failure.clone().map_or(Ok(()), Err),
        Err(_) => Err(Arc::new(SwarmError::Ended("node has ended".to_owned()))),
    }
}
