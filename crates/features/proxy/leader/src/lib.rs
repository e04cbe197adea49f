//! The leader's part of the reverse proxy. It reads routes from labels, and creates or orders their certificates. Every
//! node receives all of them, so that any node can serve any domain.
//!
//! - `routing`: routes from services' labels; `report`: shows them to users; `removed_traefik`: settings that outlast
//!   their service.
//! - `certify`: the loop that obtains certificates; `service`: plugs it into the manager.
//! - `wanted`: which domains need a certificate; `attempts`: orders that failed; `budget`: limits on orders.
//! - `stored`: certificates in the store; `unreadable`: those that cannot be decoded; `leaf`: parses a certificate.
//! - `ca`: the CA's settings; `acme`: orders certificates; `challenge`, `dns`: solve challenges; `web`: the HTTP
//!   client.
//! - `server`: streams the state to the nodes; `closed_ports`: ports that they cannot open.

mod acme;
mod attempts;
mod budget;
mod ca;
mod certify;
mod challenge;
mod closed_ports;
mod dns;
mod expiry;
mod leaf;
mod removed_traefik;
mod report;
mod routing;
mod secrets;
mod server;
mod service;
mod stored;
mod unreadable;
mod wanted;
mod web;

pub use report::{ServiceAddress, ServiceNames};
pub use service::ProxyLeader;
