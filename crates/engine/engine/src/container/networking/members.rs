//! The container operations that networks need.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use skep_objects::api::network::EndpointSettings;

use super::Networking;
use crate::error::Result;
use crate::network::{ConnectedContainers, NetworkRecord};

impl ConnectedContainers for Networking {
    fn connect<'a>(
        &'a self,
        asked: &'a str,
        container: &'a str,
        wanted: EndpointSettings,
    ) -> BoxFuture<'a, Result<()>> {
        self.connect_container(asked, container, wanted).boxed()
    }

    fn disconnect<'a>(
        &'a self,
        asked: &'a str,
        found: Result<Arc<NetworkRecord>>,
        container: &'a str,
        force: bool,
    ) -> BoxFuture<'a, Result<()>> {
        self.disconnect_container(asked, found, container, force)
            .boxed()
    }

    fn end_attachment<'a>(&'a self, attachment: &'a str) -> BoxFuture<'a, Result<()>> {
        self.disconnect_attachment(attachment).boxed()
    }

    fn leave_swarm_networks(&self) -> BoxFuture<'_, ()> {
        self.disconnect_from_swarm().boxed()
    }

    fn adopt_endpoints<'a>(&'a self, network: &'a Arc<NetworkRecord>) -> BoxFuture<'a, ()> {
        self.adopt_on(network).boxed()
    }

    fn has_unknown_endpoints(&self) -> bool {
        self.is_on_unknown_network()
    }
}
