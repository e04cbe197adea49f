//! The name server that containers see at 127.0.0.11.
//!
//! Each container has a server of its own, in its namespace, which knows the names of the networks
//! that the container is on ([`zone`]) and asks the host's name servers for all others.

mod answer;
mod forward;
mod names;
mod resolv_conf;
mod server;
mod spec;
mod zone;

pub(crate) use answer::{Decision, Lookup, decide, encode};
pub(crate) use forward::Forwarder;
pub(crate) use names::NetworkNames;
pub use resolv_conf::{NameServer, ResolvConf};
pub(crate) use server::{DnsServer, DnsStarter};
pub use spec::{DnsSpec, EMBEDDED};
pub(crate) use zone::Directory;
