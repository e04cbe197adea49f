//! Certificates for what managers serve to users: the dashboard and the registry.

use skep_objects::swarmkit::Cluster;
use skep_rpc::ServerCertificate;
use time::OffsetDateTime;

use super::signer::{SignError, certificate_life, current_signer};

/// A certificate by the swarm's root, for a server that is reached by these names and addresses. It lives as long as
/// those of nodes.
///
/// # Errors
/// The root's key is not in the swarm, but at an external CA.
pub fn certify_server(
    cluster: &Cluster,
    names: &[String],
    now: OffsetDateTime,
) -> Result<ServerCertificate, SignError> {
    let root = current_signer(cluster)?;
    Ok(root.certify_server(names, certificate_life(cluster), now)?)
}
