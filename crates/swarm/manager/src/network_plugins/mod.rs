//! Makes the calls to plugins that networks of the swarm need: to their drivers, and to those that give out their
//! addresses. It runs on the leader only, and asks the plugins of its own host.
//!
//! What is due comes from the store ([`crate::plugin_records`]), and so does the result. Each network has a task of its
//! own, so a plugin that hangs holds up only its networks.
//!
//! - `network`: a network from its creation to its removal; `addresses`: its leases; `pools`: single calls.

mod addresses;
mod network;
mod pools;

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use skep_async::boxed;
use skep_plugin::{PluginError, Plugins};
use skep_rpc::Backoff;
use skep_store::records::{Record as _, UnreadableRecord};
use skep_store::{Object, Store, Tx, TxError, UpdateError};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::plugin_records::{Grant, Lease, needs_plugins};

const FIRST_DELAY: Duration = Duration::from_millis(500);
const MAX_DELAY: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
enum CallError {
    #[error(transparent)]
    Plugin(#[from] PluginError),
    #[error("store a plugin's allocation: {0}")]
    Store(#[from] UpdateError<TxError>),
    #[error(transparent)]
    Unreadable(#[from] UnreadableRecord),
}

/// Makes the plugin calls that are due for one network.
struct Reconciler {
    store: Store,
    plugins: Plugins,
    id: String,
    /// Owners of leases for which a call may be due.
    owners: BTreeSet<String>,
    /// Whether this host's plugins know the allocations of earlier leaders.
    is_replayed: bool,
}

/// The reconcilers, by network. They are notified of the owners whose leases have changed.
struct Reconcilers {
    store: Store,
    plugins: Plugins,
    news: HashMap<String, UnboundedSender<Option<String>>>,
    tasks: JoinSet<()>,
}

/// Makes all calls that are due, until `stop` is cancelled. The next leader repeats the calls that were in progress.
pub async fn run(store: Store, plugins: Plugins, stop: CancellationToken) {
    let (view, mut watch) = store.watch();
    let mut reconcilers = Reconcilers {
        store,
        plugins,
        news: HashMap::new(),
        tasks: JoinSet::new(),
    };
    for lease in Lease::all(&view).flatten() {
        reconcilers.tell(lease.network, Some(lease.owner));
    }
    let networks = view.networks().filter(|network| needs_plugins(network));
    let granted = Grant::all(&view).flatten().map(|grant| grant.network);
    for id in granted.chain(networks.map(|network| network.id.clone())) {
        reconcilers.tell(id, None);
    }
    drop(view);
    loop {
        let event = tokio::select! {
            () = stop.cancelled() => return,
            Some(_) = reconcilers.tasks.join_next() => {
                reconcilers.news.retain(|_, news| !news.is_closed());
                continue;
            }
            event = watch.recv() => event,
        };
        let Some(event) = event else { return };
        match event.object() {
            Some(Object::Network(it)) if needs_plugins(it) => reconcilers.tell(it.id.clone(), None),
            _ => {
                if let Some(Ok(lease)) = Lease::changed_by(&event) {
                    reconcilers.tell(lease.network, Some(lease.owner));
                }
            }
        }
    }
}

impl Reconcilers {
    fn tell(&mut self, id: String, owner: Option<String>) {
        let known = self.news.get(&id);
        if known.is_some_and(|news| news.send(owner.clone()).is_ok()) {
            return;
        }
        let (news, heard) = unbounded_channel();
        let reconciler = Reconciler {
            store: self.store.clone(),
            plugins: self.plugins.clone(),
            id: id.clone(),
            owners: owner.into_iter().collect(),
            is_replayed: false,
        };
        self.tasks.spawn(boxed(reconciler.run(heard)));
        self.news.insert(id, news);
    }
}

impl Reconciler {
    /// Exits when the network is removed and all its allocations are released to its plugins.
    async fn run(mut self, mut news: UnboundedReceiver<Option<String>>) {
        let mut backoff = Backoff::doubling(FIRST_DELAY, MAX_DELAY);
        let mut plugins = self.plugins.watch();
        let (mut told, mut _uses) = (String::new(), Vec::new());
        loop {
            while let Ok(owner) = news.try_recv() {
                self.owners.extend(owner);
            }
            let network = self.store.view().network(&self.id).cloned();
            let done = match &network {
                Some(network) => {
                    _uses = self.hold_plugins(network);
                    self.serve(network).await
                }
                None => self.give_all_back().await,
            };
            match &done {
                Ok(()) if network.is_none() => return,
                Ok(()) => backoff.reset(),
                Err(error) if error.to_string() != told => {
                    tracing::warn!(network.id = %self.id, %error, "plugin request for a swarm network failed");
                }
                Err(_) => {}
            }
            told = done.err().map(|it| it.to_string()).unwrap_or_default();
            let has_failed = !told.is_empty();
            tokio::select! {
                owner = news.recv() => match owner {
                    Some(owner) => self.owners.extend(owner),
                    None => return,
                },
                Ok(()) = plugins.changed(), if has_failed => {}
                () = async { tokio::time::sleep(backoff.next_delay()).await }, if has_failed => {}
            }
        }
    }

    async fn write(
        &self,
        change: impl FnOnce(&mut Tx) -> Result<(), TxError> + Send,
    ) -> Result<(), CallError> {
        Ok(self.store.update(change).await?)
    }
}
