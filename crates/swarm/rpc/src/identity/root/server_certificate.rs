//! Certificates for ports that client programs connect to, such as browsers and clients of registries. A
//! client that trusts the swarm's root can verify the host. Nodes never accept one as a node certificate.

use rcgen::{
    CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, KeyUsagePurpose,
    SanType,
};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;
use time::{Duration, OffsetDateTime};

use super::signing_root::{key_id, random_serial};
use super::{RootError, SigningRoot, pem_of};
use crate::identity::keys::NodeKey;

/// Allows for clients whose clocks are behind.
const BACKDATE: Duration = Duration::hours(1);

/// A key in memory, and its certificate with those that lead to the root.
#[derive(Debug)]
pub struct ServerCertificate {
    pub key: NodeKey,
    pub chain: Vec<CertificateDer<'static>>,
}

impl SigningRoot {
    /// Makes a certificate for a server that is reached by these names and addresses.
    pub fn certify_server(
        &self,
        names: &[String],
        life: Duration,
        now: OffsetDateTime,
    ) -> Result<ServerCertificate, RootError> {
        let key = NodeKey::generate()?;
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        let first = names.first().map_or("skep", String::as_str);
        params
            .distinguished_name
            .push(DnType::CommonName, first.to_owned());
        for name in names {
            params.subject_alt_names.push(match name.parse() {
                Ok(address) => SanType::IpAddress(address),
                Err(_) => SanType::DnsName(name.as_str().try_into().map_err(RootError::Sign)?),
            });
        }
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        params.not_before = now - BACKDATE;
        params.not_after = now + life;
        params.serial_number = Some(random_serial());
        params.use_authority_key_identifier_extension = true;
        params.key_identifier_method = key_id(&key.public_key_der());
        let signed = params.signed_by(key.pair(), &self.issuer()?);
        let mut pem = pem_of(&signed.map_err(RootError::Sign)?);
        pem.extend_from_slice(&self.intermediates);
        let chain = CertificateDer::pem_slice_iter(&pem).collect::<Result<_, _>>();
        let chain = chain.map_err(|error| RootError::Parse(error.to_string()))?;
        Ok(ServerCertificate { key, chain })
    }
}

#[cfg(test)]
mod tests {
    use rustls_pki_types::{ServerName, UnixTime};
    use webpki::{EndEntityCert, KeyUsage};

    use super::*;
    use crate::identity::certificate::CertificateNames;

    #[test]
    fn clients_know_the_host_and_nodes_take_it_for_none_of_theirs() {
        let now = OffsetDateTime::now_utc();
        let root = SigningRoot::create(now).unwrap();
        let names = ["192.0.2.1".to_owned(), "host1".to_owned()];
        let made = root.certify_server(&names, Duration::days(1), now).unwrap();
        let leaf = EndEntityCert::try_from(&made.chain[0]).unwrap();
        for (name, is_known) in [("192.0.2.1", true), ("host1", true), ("host2", false)] {
            let name = ServerName::try_from(name).unwrap();
            assert_eq!(
                leaf.verify_is_valid_for_subject_name(&name).is_ok(),
                is_known
            );
        }
        let root_der = CertificateDer::from_pem_slice(root.cert_pem()).unwrap();
        let anchors = [webpki::anchor_from_trusted_cert(&root_der).unwrap()];
        let check = |usage| {
            let algorithms = webpki::ALL_VERIFICATION_ALGS;
            let checked = leaf.verify_for_usage(
                algorithms,
                &anchors,
                &[],
                UnixTime::now(),
                usage,
                None,
                None,
            );
            checked.is_ok()
        };
        assert!(check(KeyUsage::server_auth()) && !check(KeyUsage::client_auth()));
        assert!(CertificateNames::read(&made.chain[0]).is_err());
    }
}
