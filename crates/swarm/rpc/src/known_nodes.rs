//! Servers for client programs that also authenticate the nodes of their swarm. A node presents its
//! certificate when asked for one from its swarm; browsers and registry clients have none to present.

use std::sync::Arc;

use rustls::DistinguishedName;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls_pki_types::CertificateDer;

use crate::identity::Credentials;
use crate::peer::PeerCertificate;

/// Verifies certificates of nodes, and accepts clients without one. The roots of all swarms have the same name,
/// so the swarm is identified by its id.
pub fn optional_node_verifier(credentials: &Credentials) -> Option<Arc<dyn ClientCertVerifier>> {
    let provider = Arc::new(skep_tls::provider());
    let swarm = common_name(credentials.certificate().cluster_id());
    let verifier =
        WebPkiClientVerifier::builder_with_provider(credentials.roots().store(), provider)
            .clear_root_hint_subjects()
            .add_root_hint_subjects([DistinguishedName::in_sequence(&swarm)])
            .allow_unauthenticated();
    verifier.build().ok()
}

/// The node id in a verified certificate, if the node belongs to this swarm.
pub fn node_of(certificates: Option<&[CertificateDer<'_>]>, cluster_id: &str) -> Option<String> {
    let names = PeerCertificate::read(certificates?.first()?).ok()?;
    (names.cluster_id == cluster_id).then_some(names.node_id)
}

/// `CN=text` in DER, as a part of a name.
fn common_name(text: &str) -> Vec<u8> {
    const SET: u8 = 0x31;
    const SEQUENCE: u8 = 0x30;
    const UTF8: u8 = 0x0c;
    const OID_OF_CN: [u8; 5] = [0x06, 0x03, 0x55, 0x04, 0x03];
    let element = |tag: u8, content: &[u8]| {
        // Ids have 25 characters: a length is one byte.
        let length = u8::try_from(content.len()).unwrap_or(0);
        [&[tag, length], content].concat()
    };
    let text = element(UTF8, text.as_bytes());
    element(SET, &element(SEQUENCE, &[&OID_OF_CN[..], &text].concat()))
}

#[cfg(test)]
mod tests {
    use x509_parser::prelude::{FromDer as _, X509Name};

    use super::*;

    #[test]
    fn a_swarm_is_asked_for_by_its_id() {
        let name = DistinguishedName::in_sequence(&common_name("vmpma92ygl188n9qjivw63gsb"));
        let (_, parsed) = X509Name::from_der(name.as_ref()).unwrap();
        assert_eq!(parsed.to_string(), "CN=vmpma92ygl188n9qjivw63gsb");
    }
}
