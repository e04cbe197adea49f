//! rtnetlink: links, addresses, routes, rules and neighbours.

mod addr;
mod kept;
mod link;
mod link_kind;
mod neigh;
mod new_link;
mod policy;
mod routes;
#[cfg(test)]
mod tests;
mod watch;

pub use kept::{Keep, Missing};
pub use link::{InterfaceStats, Link};
pub use link_kind::{LinkKind, Vxlan};
pub use neigh::{FdbEntry, Neighbour};
pub use new_link::{BridgePort, NewLink};
pub use policy::{Rule, Selector};
pub use routes::Route;
pub use watch::RouteWatch;

use super::{Message, NetlinkError, Socket, Subsystem};

/// An rtnetlink socket of one namespace.
#[derive(Debug)]
pub struct RouteSocket {
    socket: Socket,
    kept: kept::Kept,
}

impl RouteSocket {
    /// Opens a socket in the calling thread's network namespace.
    pub fn open() -> Result<Self, NetlinkError> {
        Ok(Self {
            socket: Socket::open(Subsystem::Route)?,
            kept: kept::Kept::default(),
        })
    }

    fn request(&mut self, message: Message) -> Result<(), NetlinkError> {
        self.socket.request(message)
    }
}

/// Address family number of an IP address.
fn family(v4: bool) -> u8 {
    if v4 { FAMILY_V4 } else { FAMILY_V6 }
}

const FAMILY_V4: u8 = 2;
const FAMILY_V6: u8 = 10;
const FAMILY_BRIDGE: u8 = 7;

/// Parses a reply as every possible type, for fuzzing.
pub(super) fn parse_any(reply: &super::Reply) {
    let _ = (link::parse(reply), routes::parse(reply));
}
