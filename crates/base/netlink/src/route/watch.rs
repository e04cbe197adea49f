//! Receives the kernel's notifications about removed routes and rules of a namespace.

use tokio::io::unix::AsyncFd;

use super::policy::DELRULE;
use super::routes::DELROUTE;
use crate::{NetlinkError, Socket, Subsystem};

/// `RTNLGRP_IPV4_ROUTE`, `RTNLGRP_IPV4_RULE` and `RTNLGRP_IPV6_ROUTE`.
const GROUPS: [u32; 3] = [7, 8, 11];

/// Hears of removals. The kernel announces none for the IPv4 routes of a link that goes down.
#[derive(Debug)]
pub struct RouteWatch {
    socket: AsyncFd<Socket>,
}

impl RouteWatch {
    /// Listens in the calling thread's network namespace. Must run inside a tokio runtime.
    pub fn open() -> Result<Self, NetlinkError> {
        let groups = GROUPS.iter().map(|group| 1_u32 << (group - 1)).sum();
        let socket = Socket::open_in(Subsystem::Route, groups)?;
        // Its replacement is unsafe because some types change their descriptor, which a `Socket` does not.
        #[allow(deprecated, reason = "sound for a Socket")]
        let socket = AsyncFd::new(socket).map_err(NetlinkError::Socket)?;
        Ok(Self { socket })
    }

    /// Returns when a route or a rule may have been removed since the last call. It can be cancelled.
    pub async fn removed(&mut self) -> Result<(), NetlinkError> {
        loop {
            let mut ready = self.socket.readable().await.map_err(NetlinkError::Socket)?;
            let has_removal = drain(ready.get_inner())?;
            ready.clear_ready();
            if has_removal {
                return Ok(());
            }
        }
    }
}

/// Reads all notifications. Returns whether a removal is among them, or some were lost.
fn drain(socket: &Socket) -> Result<bool, NetlinkError> {
    let mut has_removal = false;
    loop {
        match socket.receive_now() {
            Ok(Some(replies)) => {
                has_removal |= replies
                    .iter()
                    .any(|reply| matches!(reply.kind, DELROUTE | DELRULE));
            }
            Ok(None) => return Ok(has_removal),
            Err(error) if error.is_overrun() => has_removal = true,
            Err(error) => return Err(error),
        }
    }
}
