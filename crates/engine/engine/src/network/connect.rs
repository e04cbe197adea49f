//! Connects containers to networks and disconnects them on request. The container's side is in
//! `container::endpoints`.

use skep_objects::api::network as api;

use super::Networks;
use crate::error::Result;

impl Networks {
    /// Joins a container, running or not, to a network.
    ///
    /// # Errors
    /// It is joined already.
    pub async fn connect(&self, reference: &str, request: api::NetworkConnect) -> Result<()> {
        let endpoint = request.endpoint_config.unwrap_or_default();
        self.containers()?
            .connect(reference, &request.container, endpoint)
            .await
    }

    /// Takes a container off a network.
    ///
    /// # Errors
    /// It is not on it.
    pub async fn disconnect(&self, reference: &str, request: api::NetworkDisconnect) -> Result<()> {
        let found = self.find(reference);
        self.containers()?
            .disconnect(reference, found, &request.container, request.force)
            .await
    }
}
