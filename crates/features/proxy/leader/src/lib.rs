//! Names that services answer by. The leader reads them from labels, and makes or orders their certificates. Every node
//! gets all: any node can serve any name.
//!
//! - `routing`: what services' labels ask for; `report` says it to people; `removed_traefik`: settings that outlast their service.
//! - `certify`: the loop that obtains certificates; `service`: plugs it into the manager.
//! - `wanted`: which names need a certificate; `attempts`: orders that failed; `budget`: limits on orders.
//! - `stored`: certificates in the store; `unreadable`: those that cannot be decoded; `leaf`: what one says of itself.
//! - `ca`: whom to ask; `acme`: orders certificates there; `challenge`, `dns`: shows that names are ours; `web`: the
//!   way to it.
//! - `server`: tells the nodes; `closed_ports`: what they cannot open.

mod acme;
mod attempts;
mod budget;
mod ca;
mod certify;
mod challenge;
mod closed_ports;
mod dns;
mod leaf;
mod removed_traefik;
mod report;
mod routing;
mod server;
mod service;
mod stored;
mod unreadable;
mod wanted;
mod web;

pub use report::{ServiceAddress, ServiceNames};
pub use service::ProxyLeader;
