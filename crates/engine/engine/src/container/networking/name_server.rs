//! Has a container's shim keep the sockets of its name server open, so that no query fails while the daemon restarts.
//!
//! Without that a container still runs. Shims of earlier releases refuse these requests.

use std::error::Error;
use std::os::fd::OwnedFd;

use skep_runtime::shim::Descriptor;
use skep_runtime::shim::protocol::{Reply, Request};

use super::Networking;
use crate::container::Container;
use crate::container::shim::ShimConnection;

type Outcome = Result<(), Box<dyn Error + Send + Sync>>;

impl Networking {
    /// `netns` is empty for a container without a network namespace of its own.
    pub(in crate::container) async fn share_name_server(&self, container: &Container, netns: &str) {
        if !netns.is_empty()
            && let Err(error) = self.give_sockets(container, netns.to_owned()).await
        {
            tracing::debug!(container.id = %container.id, %error, "the shim does not hold the name server's sockets");
        }
    }

    pub(super) async fn inherit_name_server(&self, container: &Container, netns: &str) {
        if let Err(error) = self.take_sockets(container, netns.to_owned()).await {
            tracing::debug!(container.id = %container.id, %error, "the name server gets new sockets");
        }
    }

    async fn give_sockets(&self, container: &Container, netns: String) -> Outcome {
        let sockets = self
            .networks
            .kernel("share a name server", move |net| net.dns_sockets(&netns));
        if let Some(sockets) = sockets.await? {
            let files = Descriptor::of_all(&sockets)?;
            let mut shim = ShimConnection::open(&container.bundle).await?;
            shim.call(&Request::Hold { files }).await?;
        }
        Ok(())
    }

    async fn take_sockets(&self, container: &Container, netns: String) -> Outcome {
        let mut shim = ShimConnection::open(&container.bundle).await?;
        if let Reply::Held { files } = shim.call(&Request::ListHeld).await?
            && let [udp, tcp] = &files[..]
        {
            let sockets: [OwnedFd; 2] = [udp.copy()?, tcp.copy()?];
            let inherit = move |net: &skep_net::Net| net.inherit_dns_sockets(&netns, sockets);
            self.networks
                .kernel("inherit a name server", inherit)
                .await?;
        }
        Ok(())
    }
}
