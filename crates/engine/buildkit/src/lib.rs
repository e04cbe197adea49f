//! BuildKit's protocol, as clients of image builds and the daemon both speak it.
//!
//! A client opens two connections: over one it asks for a build ([`control`], [`gateway`]), over the
//! other it answers for its files, secrets and credentials ([`session`]).
//!
//! - [`connection`]: gRPC over an existing connection.
//! - [`contents`]: folders of a client that are caches.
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
