//! The source of this node's endpoint tables: the managers, or else dockerd's gossip.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use skep_objects::skep_v1::EndpointsMessage;
use tokio::sync::watch;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum TableSource {
    /// No manager has said anything yet.
    #[default]
    Unknown,
    /// skep's managers, which also name the nodes that run dockerd.
    Managers { dockerds: BTreeSet<IpAddr> },
    /// The managers run dockerd.
    Gossip,
}

/// The current source. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct TableSources(Arc<watch::Sender<TableSource>>);

impl TableSources {
    pub(crate) fn subscribe(&self) -> watch::Receiver<TableSource> {
        self.0.subscribe()
    }

    /// What held before the daemon started, until a manager says something.
    pub(crate) fn resume(&self, source: TableSource) {
        self.set(source);
    }

    pub(crate) fn use_gossip(&self) {
        self.set(TableSource::Gossip);
    }

    /// Applies a manager's information about the nodes.
    pub(crate) fn hear(&self, message: &EndpointsMessage) {
        let addresses = message.dockerd_nodes.iter().flat_map(|it| &it.addresses);
        let dockerds = addresses.filter_map(|text| text.parse().ok()).collect();
        // An older manager says nothing of them.
        if message.dockerd_nodes.is_some() || message.complete {
            self.set(TableSource::Managers { dockerds });
        }
    }

    fn set(&self, source: TableSource) {
        self.0.send_if_modified(|old| {
            let is_new = *old != source;
            *old = source;
            is_new
        });
    }
}
