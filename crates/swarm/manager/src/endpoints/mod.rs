//! Endpoint tables: what each node must know to reach services and tasks. The leader builds them
//! from the store and streams them to the nodes that need them. There is no gossip. A node that was
//! away gets its whole tables again.
//!
//! - [`table`]: the tables of one network, built from the store.
//! - [`hub`]: a state machine without clock or sockets. It knows what each stream must still send,
//!   and which tasks are drained.
//! - [`server`]: the loop around the hub, and the gRPC service.
//!
//! Invariant: a node hears that a task is drained (`drained_tasks`) only after every node that
//! could send it traffic has acknowledged that it no longer does, or has had time to.

mod hub;
mod server;
mod table;

pub use server::{EndpointTables, EndpointsServer};
pub(crate) use table::is_ingress;
pub use table::{data_path_address, exposed_port, wireguard_key};
