//! Clients that attach to a container before its start. They are connected to its shim before the program runs, so
//! that they get all output from the first byte on, as a foreground `docker run` needs it.

use skep_runtime::shim::protocol::{self, Request};

use super::Container;
use super::shim::client::{ClientConnection, ClientConnector};
use super::shim::{ShimConnection, ShimConnectionError};
use crate::error::{EngineError, Result};

/// A client that attached to a container before its start.
#[derive(Debug)]
pub(crate) struct WaitingClient {
    streams: protocol::Attach,
    connector: ClientConnector,
}

impl Container {
    /// Registers a client for the next start. Returns nothing if the container already has a shim to attach
    /// to.
    ///
    /// Such a client gets all output from the first byte on, as a foreground `docker run` needs it.
    pub(super) fn wait_for_start(&self, streams: &protocol::Attach) -> Option<ClientConnection> {
        let mut live = self.live();
        // The lock is held, because the waiting clients are taken from the list before the state becomes
        // "running".
        let (running, starts) = self.with(|_, state| (state.running, state.starts));
        if running || live.connected == Some(starts) {
            return None;
        }
        let (connector, connection) = ClientConnection::pending();
        live.waiting
            .retain(|waiting| !waiting.connector.is_closed());
        live.waiting.push(WaitingClient {
            streams: protocol::Attach {
                lossless: true,
                ..streams.clone()
            },
            connector,
        });
        Some(connection)
    }

    /// Connects the waiting clients after the container is created and before its program starts. Later
    /// clients connect to the shim themselves.
    pub(super) async fn connect_waiting(&self) {
        let waiting = {
            let mut live = self.live();
            live.connected = Some(self.with(|_, state| state.starts));
            std::mem::take(&mut live.waiting)
        };
        for WaitingClient { streams, connector } in waiting
            .into_iter()
            .filter(|waiting| !waiting.connector.is_closed())
        {
            connector.connect(self.attach_to_shim(&streams).await);
        }
    }

    /// Rejects the waiting clients after a failed start.
    pub(super) fn refuse_waiting(&self) {
        let mut live = self.live();
        live.connected = None;
        live.waiting.clear();
    }

    pub(super) async fn attach_to_shim(
        &self,
        streams: &protocol::Attach,
    ) -> Result<ShimConnection> {
        let gone = |error: ShimConnectionError| EngineError::Shim {
            doing: "attach to",
            id: self.id.clone(),
            reason: error.to_string(),
        };
        let mut connection = ShimConnection::open(&self.bundle).await.map_err(gone)?;
        connection
            .call(&Request::Attach(streams.clone()))
            .await
            .map_err(gone)?;
        Ok(connection)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::Events;
    use crate::record::{Record, RunState};

    #[tokio::test]
    async fn nobody_waits_for_a_start_whose_waiters_are_connected_already() {
        let dir = tempfile::tempdir().unwrap();
        let record = Record::damaged("c1", &EngineError::invalid("none"));
        let at = dir.path().to_owned();
        let container = Container::new(at.clone(), at, record, RunState::default(), Events::new());
        let streams = protocol::Attach::default();
        let waits = || container.wait_for_start(&streams).is_some();
        assert!(waits(), "it is not started");
        container.connect_waiting().await;
        assert!(
            !waits(),
            "there is a shim, and the state does not say so yet"
        );
        container.refuse_waiting();
        assert!(waits(), "the start failed");
        container.connect_waiting().await;
        container
            .change_state(|state| (state.running, state.starts) = (true, 1))
            .unwrap();
        assert!(!waits(), "it runs");
        container
            .change_state(|state| state.running = false)
            .unwrap();
        assert!(waits(), "it has ended: the next start");
        assert_eq!(
            container.live().waiting.len(),
            1,
            "who went away is forgotten"
        );
    }
}
