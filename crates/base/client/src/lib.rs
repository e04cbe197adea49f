//! A client of the Engine API: plain requests, streams and hijacked connections, over unix sockets, TCP with or without
//! TLS, and ssh.

pub mod api_key;
mod body;
mod client;
mod connect;
mod connection;
mod connection_error;
mod distribution;
mod error;
mod hijack;
mod pool;
mod relay;
mod server_login;
mod servers;
mod ssh;
mod ssh_command;
mod ssh_login;
mod tls;
pub mod upgrade;
mod url;

pub use body::{Body, data, empty, full, json_lines, streamed};
pub use client::{Client, Ping};
pub use connect::{Dialer, Endpoint, Io, set_start_hint};
pub use connection::Connection;
pub use connection_error::NoConnection;
pub use distribution::{Blob, ImageSender, WholeAnswer};
pub use error::{BROKEN_PIPE, CliError, CliErrorKind, io_text};
pub use hijack::{HijackedConnection, OutputChunk, StreamKind, frame, frames};
pub use relay::relay;
pub use server_login::ssh_arguments;
pub use servers::{Scope, Servers};
pub use ssh_command::prefer_skep_over_ssh;
pub use ssh_login::retry_login;
pub use tls::{TlsFiles, must_be_readable};
pub use url::{escape, escape_query, filters, url, url_of};
