//! The identity of a node: keys, certificates, join tokens, and their files.
//!
//! The formats are SwarmKit's, so that dockerd and skep accept each other's certificates and
//! tokens. Nothing here uses the network. Only [`files`] uses the disk.

mod base36;
pub(crate) mod certificate;
mod files;
mod kek;
mod key_file;
mod keys;
mod node;
mod root;
pub(crate) mod tls;
mod token;

pub use certificate::{CertificateError, IssuerInfo, NodeCertificate, OU_MANAGER, SAN_CA};
pub use files::{FilesError, NodeFiles};
pub use kek::{Kek, KekError};
pub use key_file::KeyHeaders;
pub use keys::{Csr, KeyError, NodeKey};
pub use node::{Credentials, NodeIdentity};
pub use root::{
    NODE_LIFE, NodeCertificateRequest, RootBundle, RootError, ServerCertificate, SigningRoot,
};
pub use token::{JoinToken, RootDigest, TokenError};
