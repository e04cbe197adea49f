//! A thin, typed wrapper around kernel networking: rtnetlink, nf_tables, conntrack, WireGuard and IPsec over
//! raw netlink sockets, without any program or C library, and network namespaces.
//!
//! - [`route`]: links, addresses, routes, rules and neighbours.
//! - [`nft`]: rules, sets and atomic transactions.
//! - [`balance`]: shares connections among backends by rules that do not grow with their number.
//! - [`conntrack`]: connections that the kernel tracks.
//! - [`diag`]: TCP sockets.
//! - [`wireguard`]: the kernel's WireGuard devices.
//! - [`xfrm`]: the kernel's IPsec.

mod addr;
pub mod balance;
pub mod conntrack;
pub mod diag;
mod error;
#[doc(hidden)]
pub mod fuzz;
mod netns;
pub mod nft;
mod protocol;
pub mod route;
mod socket;
#[cfg(test)]
mod testing;
mod wire;
pub mod wireguard;
pub mod xfrm;

pub use addr::{AddrError, Cidr, Mac};
pub use error::NetlinkError;
pub use netns::{Netns, NetnsError, NetnsSockets, sysctl};
pub use protocol::Protocol;
use socket::{Socket, Subsystem};
use wire::{Message, Reply};
