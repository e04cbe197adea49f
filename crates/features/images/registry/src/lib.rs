//! The OCI distribution API over a host's images: what `docker pull`, `docker push` and other nodes speak.
//!
//! [`Registry::answer`] turns a request into a response. It knows no sockets and no users: the server that accepts the
//! connection says by [`Access`] what a request may do.
//!
//! A repository of another registry than the default one is asked for by the parameter `ns`, as containerd asks its
//! mirrors: `/v2/library/nginx/manifests/1?ns=docker.io`.

mod access;
mod answer;
mod call;
mod error;
#[doc(hidden)]
pub mod fuzz;
mod list;
mod manifest;
mod push;
mod query;
mod range;
mod read;
mod registry;
mod route;
mod shared_tags;
mod tags;
mod upload;

pub use access::{Access, Action, Everything};
pub use answer::{Body, Response, accepted};
pub use error::{ErrorCode, RegistryError};
pub use registry::Registry;
pub use shared_tags::SharedTags;
