//! Tests of the data plane in network namespaces.

#![allow(clippy::unwrap_used)] // helpers of tests panic as tests do

mod bridge;
mod dns;
mod firewall;
mod flushed;
mod ingress;
mod macvlan;
mod overlay;
mod support;
#[path = "support/swarm.rs"]
mod swarm;
