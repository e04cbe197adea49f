//! The certificate authority of a swarm: it decides who may join, and issues their certificates.
//!
//! - [`server`]: the CA and NodeCA services. They write requests into the store and read the
//!   answers from it.
//! - [`signing`]: the leader's loop that answers the requests.
//! - [`rotation`] and [`reconcile`]: the change from one root to the next. All nodes trust each
//!   other throughout.
//! - [`external`]: certificates from an external CA.
//! - [`tokens`]: join tokens.

pub mod expiry;
pub mod external;
pub mod reconcile;
pub mod rotation;
#[cfg(test)]
pub mod seed;
pub mod server;
pub mod server_certificate;
pub mod signer;
pub mod signing;
pub mod tokens;
