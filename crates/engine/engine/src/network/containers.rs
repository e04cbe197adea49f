//! The container operations that networks need. Networks are the lower layer; containers implement this interface.

use std::fmt::Debug;
use std::sync::Arc;

use futures::future::BoxFuture;
use skep_objects::api::network::EndpointSettings;

use super::NetworkRecord;
use crate::error::Result;

pub(crate) trait ConnectedContainers: Debug + Send + Sync {
    /// Connects a container to a network. `asked` is the name or id that the user typed, which only the
    /// managers may know.
    fn connect<'a>(
        &'a self,
        asked: &'a str,
        container: &'a str,
        wanted: EndpointSettings,
    ) -> BoxFuture<'a, Result<()>>;

    /// Disconnects a container from a network. `asked` is the name or id that the user typed, `found`
    /// the network if this host knows it. A stopped container can be on a network that does not exist
    /// here.
    fn disconnect<'a>(
        &'a self,
        asked: &'a str,
        found: Result<Arc<NetworkRecord>>,
        container: &'a str,
        force: bool,
    ) -> BoxFuture<'a, Result<()>>;

    /// Disconnects a container whose attachment the managers have ended.
    fn end_attachment<'a>(&'a self, attachment: &'a str) -> BoxFuture<'a, Result<()>>;

    /// Disconnects all containers from the swarm's networks, after this host left the swarm.
    fn leave_swarm_networks(&self) -> BoxFuture<'_, ()>;

    /// Restores the endpoints of running containers on a swarm network that has become known.
    fn adopt_endpoints<'a>(&'a self, network: &'a Arc<NetworkRecord>) -> BoxFuture<'a, ()>;

    /// Whether running containers have endpoints on networks that are not known yet.
    fn has_unknown_endpoints(&self) -> bool;
}
