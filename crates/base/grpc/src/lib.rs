//! gRPC clients and servers on top of tonic, for the code that `cargo xtask proto` generates.
//!
//! tonic is generic over the messages, so its own stubs compile its framing, streams and bodies again for each method.
//! Here tonic sees only encoded messages, and a method adds just the code that encodes and decodes them. The protocol
//! on the wire is the same.

mod client;
mod codec;
mod server;
mod streaming;

pub use client::{Client, Transport};
pub use codec::BytesCodec;
pub use server::{Call, Dispatch, HttpReply, Server};
pub use streaming::Streaming;

/// The response to a call, when it arrives.
pub type Reply<'a, T> = futures::future::BoxFuture<'a, Result<tonic::Response<T>, tonic::Status>>;

#[cfg(test)]
mod tests;
