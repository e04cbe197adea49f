//! Keeps a session with one of the managers, and opens another one when it ends.

use std::sync::Arc;
use std::time::Duration;

use skep_async::boxed;
use skep_objects::swarmkit::{NodeDescription, Peer, SessionMessage, WeightedPeer};
use skep_rpc::{Backoff, LocalDialer, NodeIdentity, Remotes};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::transport::Channel;
use tracing::{debug, info, warn};

use super::description::Describer;
use crate::connection_thread::ConnectionThread;
use crate::host_engine::{self, HostEngine};
use crate::prober::{self, Prober};
use crate::service::{ManagerSession, RunningServices};
use crate::session::{Session, SessionError};
use crate::session_state::SessionState;
use crate::table_source::TableSource;
use crate::worker::Worker;

/// How much sooner a node tries again whose managers ran dockerd. They may come back as skep's, whose new tasks are in no gossip.
const HASTE_IN_GOSSIP: u32 = 3;
/// The pause before each attempt to reach a better manager than that of the session.
const BETTER_MANAGER_PAUSE: Duration = Duration::from_secs(1);

/// The last manager that the agent tried. `Local` means that the manager in this process failed.
#[derive(Debug, PartialEq)]
pub(super) enum LastDial {
    NoManager,
    Local,
    Remote(String),
}

pub(super) struct Sessions {
    pub(super) identity: NodeIdentity,
    pub(super) remotes: Remotes,
    pub(super) local: watch::Receiver<Option<LocalDialer>>,
    pub(super) worker: Arc<Worker>,
    pub(super) describer: Describer,
    pub(super) thread: ConnectionThread,
    pub(super) prober: Arc<dyn Prober>,
    pub(super) engine: Arc<dyn HostEngine>,
    pub(super) supervisor: skep_supervisor::Supervisor,
    pub(super) services: RunningServices,
    pub(super) state: watch::Sender<SessionState>,
}

impl Sessions {
    pub(super) async fn run(self, stop: CancellationToken) {
        let mut backoff = Backoff::session();
        let mut last_id = String::new();
        let mut last = LastDial::NoManager;
        loop {
            let session = self.run_session(&mut last_id, &mut last, &mut backoff);
            let error = tokio::select! {
                error = session => error,
                () = stop.cancelled() => return,
            };
            let is_silent = matches!(error, SessionError::DescriptionChanged);
            let is_certificate = matches!(&error, SessionError::Connect(e) if e.is_certificate());
            if self.state.borrow().is_ready {
                info!(reason = %error, "session with the manager ended");
            }
            self.state.send_modify(|s| {
                s.is_ready = false;
                if !is_silent {
                    s.error = Some(error.to_string());
                    s.is_certificate_error = is_certificate;
                }
            });
            if is_silent {
                continue;
            }
            let mut delay = backoff.next_delay();
            if *self.worker.shared().sources.subscribe().borrow() == TableSource::Gossip {
                delay /= HASTE_IN_GOSSIP;
            }
            debug!(%error, ?delay, "waiting to open the next session");
            tokio::select! {
                () = tokio::time::sleep(delay) => {}
                () = self.local_changed() => {}
                () = stop.cancelled() => return,
            }
        }
    }

    /// Runs one session from the connection to its end.
    async fn run_session(
        &self,
        last_id: &mut String,
        last: &mut LastDial,
        backoff: &mut Backoff,
    ) -> SessionError {
        let (channel, runtime) = match self.channel(last).await {
            Ok(found) => found,
            Err(error) => return error,
        };
        let addr = match &*last {
            LastDial::Remote(addr) => Some(addr.clone()),
            LastDial::NoManager | LastDial::Local => None,
        };
        let (description, running) = tokio::join!(self.describe(), self.worker.running_tasks());
        let period = Arc::clone(&self.worker.shared().heartbeat_period);
        let opened = Session::open(channel, &runtime, description, last_id, running, period).await;
        let (session, first) = match opened {
            Ok(opened) => opened,
            Err(error) => {
                self.observe(addr.as_deref(), false);
                // A manager that does not know the session id creates a new one, so an outdated id
                // does no harm.
                return error;
            }
        };
        self.observe(addr.as_deref(), true);
        if *last == LastDial::Local {
            *last = LastDial::NoManager;
        }
        backoff.reset();
        session.id().clone_into(last_id);
        self.state.send_modify(|state| state.id.clone_from(last_id));
        info!(
            manager = addr.as_deref().unwrap_or("local"),
            "session with a manager opened"
        );
        let better = better_managers(&first.managers, addr.as_deref());
        self.apply_message(first).await;
        let (messages, mut heard) = tokio::sync::mpsc::unbounded_channel();
        let on_message = move |message| {
            let _ = messages.send(message);
        };
        let describe = || self.describe();
        let probes = prober::attend(session.channel(), session.id().to_owned(), &*self.prober);
        let engines = host_engine::attend(
            session.channel(),
            session.id().to_owned(),
            &*self.engine,
            &self.supervisor,
        );
        let services = self.services.run_session(ManagerSession {
            channel: session.channel(),
            id: session.id().to_owned(),
        });
        let run = session.run(
            &self.worker,
            &self.services,
            on_message,
            describe,
            self.identity.watch(),
        );
        let listen = async {
            while let Some(message) = heard.recv().await {
                self.apply_message(message).await;
            }
            std::future::pending().await
        };
        let local = self.local_changed();
        tokio::select! {
            error = run => error,
            error = listen => error,
            error = probes => error,
            error = engines => error,
            never = services => match never {},
            never = self.note_leaders_engine() => match never {},
            () = local => SessionError::DescriptionChanged,
            () = Box::pin(self.reach_any(better)) => SessionError::DescriptionChanged,
            () = self.machine_changed() => SessionError::DescriptionChanged,
        }
    }

    /// Returns once one of these managers accepts a connection. Until then, the current session is better than none.
    async fn reach_any(&self, managers: Vec<String>) {
        for addr in managers.iter().cycle() {
            tokio::time::sleep(BETTER_MANAGER_PAUSE).await;
            if skep_rpc::connect(addr, &self.identity).await.is_ok() {
                return;
            }
        }
        std::future::pending().await
    }

    /// Only a skep leader sends endpoint tables.
    async fn note_leaders_engine(&self) -> std::convert::Infallible {
        let mut sources = self.worker.shared().sources.subscribe();
        loop {
            let is_skep = matches!(*sources.borrow_and_update(), TableSource::Managers { .. });
            self.state.send_if_modified(|state| {
                std::mem::replace(&mut state.has_skep_leader, is_skep) != is_skep
            });
            if sources.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Returns when the machine's description changes because its plugins have changed.
    async fn machine_changed(&self) {
        let executor = self.worker.executor();
        if let Some(mut changes) = executor.changes() {
            let before = self.describer.read().await;
            while changes.changed().await.is_ok() {
                if self.describer.read().await != before {
                    return;
                }
            }
        }
        std::future::pending().await
    }

    /// Returns when a manager in this process starts or ends. The agent then opens a new session.
    async fn local_changed(&self) {
        let mut local = self.local.clone();
        local.borrow_and_update();
        if local.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Connects to the manager in this process, or to another one than the last. The choice is
    /// recorded before the attempt, so that the next attempt goes to another manager even if this
    /// one hangs. The manager in this process may itself be cut off, for example because its disk
    /// is full. Also returns the runtime that drives the connection.
    pub(super) async fn channel(
        &self,
        last: &mut LastDial,
    ) -> Result<(Channel, Handle), SessionError> {
        let local = self.local.borrow().clone();
        let known = self.remotes.peers();
        let is_own = |peer: &&Peer| peer.node_id == self.identity.node_id();
        let has_others = !known.iter().all(|peer| is_own(&peer));
        if let Some(dialer) = local.filter(|_| *last != LastDial::Local || !has_others) {
            *last = LastDial::Local;
            return Ok((skep_rpc::connect_local(&dialer)?, Handle::current()));
        }
        let own = known.iter().filter(is_own);
        let mut excluded: Vec<&str> = own.map(|peer| &*peer.addr).collect();
        if let LastDial::Remote(addr) = &*last {
            excluded.push(addr);
        }
        let Some(peer) = self.remotes.pick(&excluded) else {
            return Err(tonic::Status::unavailable("no manager is known").into());
        };
        *last = LastDial::Remote(peer.addr.clone());
        let runtime = self.thread.handle().await.map_err(SessionError::Thread)?;
        let (addr, identity) = (peer.addr.clone(), self.identity.clone());
        let connecting = runtime.spawn(boxed(
            async move { skep_rpc::connect(&addr, &identity).await },
        ));
        let connected = AbortOnDropHandle::new(connecting).await;
        match connected.map_err(|error| SessionError::Thread(error.into()))? {
            Ok(channel) => Ok((channel, runtime)),
            Err(error) => {
                self.remotes.failed(&peer.addr);
                Err(error.into())
            }
        }
    }

    fn observe(&self, addr: Option<&str>, is_success: bool) {
        match addr {
            Some(addr) if is_success => self.remotes.succeeded(addr),
            Some(addr) => self.remotes.failed(addr),
            None => {}
        }
    }

    async fn describe(&self) -> NodeDescription {
        let mut description = self.describer.read().await;
        description.tls_info = Some(self.identity.current().tls_info());
        description
    }

    async fn apply_message(&self, message: SessionMessage) {
        if !message.managers.is_empty() {
            let managers = message.managers.into_iter();
            self.remotes
                .replace(managers.filter_map(|m| Some((m.peer?, m.weight))));
        }
        if let Some(node) = &message.node {
            if let Err(error) = self.worker.executor().configure(node).await {
                warn!(%error, "setting up this node's network addresses failed");
            }
            self.worker.shared().disk.set_node(node);
        }
        self.state.send_modify(|s| {
            s.is_ready = true;
            s.error = None;
            s.is_certificate_error = false;
            if message.node.is_some() {
                let was_known = s.lacks_ingress_address();
                s.node = message.node;
                if s.lacks_ingress_address() && !was_known {
                    warn!("this node has no address on the ingress network, and serves no published ports");
                }
            }
            if !message.root_ca.is_empty() {
                s.root_ca = message.root_ca;
            }
            if !message.network_bootstrap_keys.is_empty() {
                s.network_keys = message.network_bootstrap_keys;
            }
        });
    }
}

/// The addresses of the managers that run skep, if the session is with one that runs dockerd. A skep leader gives those a
/// negative weight. `current` is `None` for the manager in this process.
fn better_managers(managers: &[WeightedPeer], current: Option<&str>) -> Vec<String> {
    let weighted = managers
        .iter()
        .filter_map(|manager| Some((manager.peer.as_ref()?.addr.as_str(), manager.weight)));
    let is_with_dockerd = weighted
        .clone()
        .any(|(addr, weight)| Some(addr) == current && weight < 0);
    let better = weighted.filter(|(_, weight)| is_with_dockerd && *weight > 0);
    better.map(|(addr, _)| addr.to_owned()).collect()
}
