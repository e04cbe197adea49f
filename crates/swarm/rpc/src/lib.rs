//! Communication between nodes: identity, mutual TLS, gRPC services and clients.
//!
//! - `identity`: keys, certificates, join tokens, unlock keys and a node's files.
//!   [`NodeIdentity`] has the current credentials, which each new connection uses.
//! - `server`: a [`Listener`] accepts connections for `tonic::transport::Server`. Each request
//!   has its peer.
//! - `forward` and, inside it, `authorize`: calls are forwarded to the leader, and the leader
//!   authorizes them. Services then find the [`Caller`].
//! - `client`: channels to managers. [`Remotes`] selects a manager, and [`Backoff`] the delay
//!   between tries.
//! - `control_socket`: what a dockerd manager can be asked on its own host.
//! - `node_link`, `blocking_link`: connections between any two nodes, for images and volumes.
//! - `node_dialer`: whether those go through the tunnel of an encrypted swarm.
//! - `host_probe`: whether a node's host is reachable.
//! - `bootstrap`: the first certificate and its renewal.
//!
//! Invariant: the identity of a caller comes from a verified certificate, or from a manager that
//! has verified it. What the caller claims does not count.

mod authorize;
mod blocking_link;
mod bootstrap;
mod cfssl;
mod client;
mod control_socket;
mod forward;
mod host_probe;
mod identity;
mod known_nodes;
mod methods;
mod middleware;
mod node_dialer;
mod node_link;
mod peer;
mod remotes;
mod server;
pub mod socket;
mod status;

pub use authorize::{AuthorizeLayer, Caller, ClusterTrust, caller_of};
pub use blocking_link::BlockingLink;
pub use bootstrap::{
    BootstrapError, IssuedCertificate, TunnelTrial, Visits, fetch_root, fetch_unlock_key,
    refresh_root, renew_certificate, request_certificate, request_certificate_after,
};
pub use cfssl::{CfsslError, SignRequest, reach_external_ca, sign_by_external_ca};
pub use client::{
    CALL_TIMEOUT, CONNECTION_WINDOW_BYTES, ConnectError, STREAM_WINDOW_BYTES, call, connect,
    connect_lazy, connect_local, was_never_sent,
};
pub use control_socket::remove_task;
pub use forward::{ForwardLayer, Leader, LeaderLink, NOT_FORWARDED};
pub use host_probe::host_answers;
pub use identity::tls::TlsError;
pub use identity::{
    CertificateError, Credentials, Csr, FilesError, IssuerInfo, JoinToken, Kek, KekError, KeyError,
    KeyHeaders, NODE_LIFE, NodeCertificate, NodeCertificateRequest, NodeFiles, NodeIdentity,
    NodeKey, RootBundle, RootDigest, RootError, ServerCertificate, SigningRoot, TokenError,
};
pub use known_nodes::{node_of, optional_node_verifier};
pub use node_dialer::{DialTarget, NodeDialer, NodePaths, TunnelRoute};
pub use node_link::{NodeProtocol, NodeStream, accept_node, node_client_config};
pub use peer::Peer;
pub use remotes::Remotes;
pub use server::{Listener, LocalDialer, MAX_MESSAGE_BYTES, ServerIo};
pub use skep_async::Backoff;
pub use status::{code_of, kind_of, rpc_text};

/// Clients and servers of SwarmKit's services.
#[allow(missing_debug_implementations, clippy::all)]
pub mod swarmkit {
    include!("generated/swarmkit.rs");
}

/// Clients and servers of skep's own services.
#[allow(missing_debug_implementations, clippy::all)]
pub mod skep_v1 {
    include!("generated/skep_v1.rs");
}
