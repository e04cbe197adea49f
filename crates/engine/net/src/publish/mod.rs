//! Published ports of local containers, by nftables without a proxy process.
//!
//! Each published port is an element of a map of the host's table, and a bound socket that keeps
//! the port from other processes (and other daemons): the socket never sees a packet, but for the
//! few ports that the kernel cannot translate ([`relay`]).

mod held_port;
mod open_port;
mod ports;
mod relay;
mod spec;
#[cfg(test)]
mod tests;

pub(crate) use held_port::{HeldPort, hold};
pub(crate) use open_port::change_open_ports;
pub use open_port::{OpenPort, Reach};
pub(crate) use ports::{Ports, change_published, ephemeral_range};
pub(crate) use relay::Relays;
pub use spec::{PortMapping, PublishedPort};
