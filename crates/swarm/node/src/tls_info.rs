//! The swarm's trust root, and who issues certificates.

use skep_objects::api::node::TlsInfo;
use skep_objects::api::swarm::ClusterInfo;
use skep_objects::convert::swarm::from_cluster_info;
use skep_objects::swarmkit::Cluster;
use skep_rpc::RootBundle;

/// As the API shows it. The issuer is the new root while one is being rotated in.
pub fn tls_info(cluster: &Cluster) -> TlsInfo {
    let Some(root) = &cluster.root_ca else {
        return TlsInfo::default();
    };
    let issuer = match &root.root_rotation {
        Some(rotation) => &rotation.ca_cert,
        None => &root.ca_cert,
    };
    let bundle = RootBundle::from_pem(issuer).ok();
    let issuer = bundle.and_then(|bundle| bundle.first_as_issuer());
    let issuer = issuer.unwrap_or_default();
    TlsInfo {
        trust_root: String::from_utf8_lossy(&root.ca_cert).into_owned(),
        cert_issuer_subject: issuer.subject,
        cert_issuer_public_key: issuer.public_key,
    }
}

/// A cluster as `info` shows it.
pub(super) fn cluster_info(cluster: &Cluster) -> ClusterInfo {
    from_cluster_info(cluster, tls_info(cluster))
}
