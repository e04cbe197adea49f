//! BuildKit's protocol, for both build clients and the daemon.
//!
//! A client opens two connections: one to request a build ([`control`], [`gateway`]), and one to serve its files,
//! secrets and credentials ([`session`]).
//!
//! - [`connection`]: gRPC over an existing connection.
//! - [`contents`]: a client's cache directories.
//! - [`files`]: syncs a folder with the peer's.
//! - [`failure`]: errors that name the lines of a Dockerfile.
//! - [`results`]: what a build sends to its client.
//! - [`names`]: names that both sides must agree on.

pub mod connection;
pub mod contents;
pub mod failure;
pub mod files;
pub mod names;
mod proto;
pub mod results;

pub use connection::Caller;
pub use proto::google::rpc;
pub use proto::grpc::health::v1 as health;
pub use proto::moby::buildkit::secrets::v1 as secrets;
pub use proto::moby::buildkit::v1 as control;
pub use proto::moby::buildkit::v1::{apicaps, frontend as gateway, types as worker};
pub use proto::moby::filesync::v1 as session;
pub use proto::moby::sshforward::v1 as ssh;
pub use proto::moby::upload::v1 as upload;
pub use proto::pb;
