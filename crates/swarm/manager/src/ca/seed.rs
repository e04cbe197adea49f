//! The root of a new swarm, for tests.

use skep_objects::swarmkit::RootCa;
use skep_rpc::{RootDigest, RootError, SigningRoot};
use time::OffsetDateTime;

use super::tokens::new_tokens;

/// Creates a root with a key and join tokens.
pub fn new_root_ca(now: OffsetDateTime) -> Result<RootCa, RootError> {
    Ok(root_ca_of(&SigningRoot::create(now)?))
}

/// The cluster object's part for a root whose key this manager has.
pub fn root_ca_of(root: &SigningRoot) -> RootCa {
    let cert = root.cert_pem();
    RootCa {
        ca_key: root.key_pem().into_bytes(),
        ca_cert: cert.to_vec(),
        ca_cert_hash: RootDigest::of(cert).to_hash_string(),
        join_tokens: Some(new_tokens(cert)),
        root_rotation: None,
        last_forced_rotation: 0,
    }
}
