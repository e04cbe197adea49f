//! The leader's part of the reverse proxy. It reads routes from labels, and creates or orders their certificates. Every
//! node receives all of them, so that any node can serve any domain.
//!
//! - `routing`: routes from services' labels; `report`: shows them to users; `removed_traefik`: settings that outlast
//!   their service.
//! - `certify`: the loop that obtains certificates; `service`: plugs it into the manager.
//! - `wanted`: which domains need a certificate; `attempts`: orders that failed; `budget`: limits on orders.
//! - `stored`: certificates in the store; `unreadable`: those that cannot be decoded; `leaf`: parses a certificate.
//! - `ca`: the CA's settings; `acme`: orders certificates; `challenge`: solves challenges; `web`: the HTTP
//!   client.
//! - `inputs`, `containers`: what routes are read from; `derived`: the records that follow from them.
//! - `inventory`: which certificate is served; `private_ca`: the swarm's own CA; `renewal_info`: ARI.
//! - `commands`, `listing`, `import`: `skep certificate`.
//! - `server`: streams the state to the nodes; `closed_ports`: ports that they cannot open.
//! - `canary`: judges updates by their traffic; `maintenance`: services that answer with a text; `routing_commands`: the
//!   commands of both.

mod acme;
mod api;
mod attempts;
mod budget;
mod ca;
mod canary;
mod certify;
mod challenge;
mod closed_ports;
mod commands;
mod containers;
mod derived;
mod expiry;
#[doc(hidden)]
pub mod fuzz;
mod import;
mod inputs;
mod inventory;
mod keys;
mod leaf;
mod listing;
mod maintenance;
mod order_error;
mod private_ca;
mod references;
mod removed_traefik;
mod renewal_info;
mod report;
mod routing;
mod routing_commands;
mod secrets;
mod server;
mod service;
mod stored;
#[cfg(test)]
mod tests;
mod unreadable;
mod wanted;
mod web;

pub use api::ProxyFeature;
pub use expiry::metrics;
pub use report::{RouteInfo, ServiceAddress, ServiceNames, routes};
pub use service::ProxyLeader;
