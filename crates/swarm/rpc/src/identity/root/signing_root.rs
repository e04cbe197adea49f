//! A root CA with its key, which signs the certificates of nodes.

use rcgen::string::PrintableString;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, DnValue,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyUsagePurpose, SanType, SerialNumber,
    SubjectPublicKeyInfo,
};
use ring::digest;
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use skep_objects::swarmkit::NodeRole;
use time::{Duration, OffsetDateTime};
use x509_parser::prelude::{FromDer, X509Certificate};

use super::{RootError, pem_of};
use crate::identity::certificate::{SAN_CA, ou_of_role};
use crate::identity::keys::{Csr, KeyError, NodeKey};

/// The lifetime of a new root: 20 years.
pub const ROOT_LIFE: Duration = Duration::seconds(630_720_000);

/// The default lifetime of a node certificate: 90 days.
pub const NODE_LIFE: Duration = Duration::hours(2160);

/// The shortest lifetime of a node certificate. A shorter one is replaced by the default.
pub const MIN_NODE_LIFE: Duration = Duration::hours(1);

const ROOT_BACKDATE: Duration = Duration::minutes(5);

const NODE_BACKDATE: Duration = Duration::hours(1);

/// The CA's data for a node's certificate.
#[derive(Clone, Debug)]
pub struct NodeCertificateRequest<'a> {
    /// The signing request. Only its public key is used.
    pub csr: &'a Csr,
    /// The subject's CN.
    pub node_id: &'a str,
    /// The subject's OU.
    pub role: NodeRole,
    /// The subject's O.
    pub cluster_id: &'a str,
    /// The lifetime from now on. Less than an hour selects the default.
    pub life: Duration,
}

/// A root certificate with its key, and the intermediates that follow each leaf.
#[derive(Debug)]
pub struct SigningRoot {
    cert_pem: Vec<u8>,
    cert_der: CertificateDer<'static>,
    key: NodeKey,
    pub(super) intermediates: Vec<u8>,
}

impl SigningRoot {
    /// Creates a self-signed root `CN=swarm-ca`.
    pub fn create(now: OffsetDateTime) -> Result<Self, RootError> {
        let key = NodeKey::generate()?;
        let mut params = ca_params(&key.public_key_der());
        params.distinguished_name = DistinguishedName::new();
        params
            .distinguished_name
            .push(DnType::CommonName, printable(SAN_CA));
        params.not_before = now - ROOT_BACKDATE;
        params.not_after = params.not_before + ROOT_LIFE;
        let cert = params.self_signed(key.pair()).map_err(RootError::Sign)?;
        let cert_pem = pem_of(&cert);
        Ok(Self {
            cert_pem,
            cert_der: cert.der().clone(),
            key,
            intermediates: Vec::new(),
        })
    }

    /// Combines a certificate and its key. `intermediates` (PEM, may be empty) follow each leaf.
    /// During a root rotation they have the cross-signed root.
    pub fn new(cert_pem: &[u8], key_pem: &[u8], intermediates: &[u8]) -> Result<Self, RootError> {
        let cert_der = CertificateDer::from_pem_slice(cert_pem).map_err(|_| RootError::Empty)?;
        let key = NodeKey::from_pem(key_pem)?;
        let (_, cert) =
            X509Certificate::from_der(&cert_der).map_err(|e| RootError::Parse(e.to_string()))?;
        if cert.public_key().raw != key.public_key_der() {
            return Err(RootError::Mismatch);
        }
        Ok(Self {
            cert_pem: cert_pem.to_vec(),
            cert_der,
            key,
            intermediates: intermediates.to_vec(),
        })
    }

    /// The root certificate.
    pub fn cert_pem(&self) -> &[u8] {
        &self.cert_pem
    }

    /// The root's key, PKCS#8 PEM.
    pub fn key_pem(&self) -> String {
        self.key.to_pem()
    }

    /// Signs a node's certificate. Returns the PEM chain, leaf first.
    pub fn sign(
        &self,
        request: &NodeCertificateRequest<'_>,
        now: OffsetDateTime,
    ) -> Result<Vec<u8>, RootError> {
        let life = if request.life < MIN_NODE_LIFE {
            NODE_LIFE
        } else {
            request.life
        };
        let ou = ou_of_role(request.role);
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params
            .distinguished_name
            .push(DnType::OrganizationName, printable(request.cluster_id));
        params
            .distinguished_name
            .push(DnType::OrganizationalUnitName, printable(ou));
        params
            .distinguished_name
            .push(DnType::CommonName, printable(request.node_id));
        let mut names = vec![ou, request.node_id];
        if request.role == NodeRole::Manager {
            names.push(SAN_CA);
        }
        for name in names {
            let name = name.try_into().map_err(RootError::Sign)?;
            params.subject_alt_names.push(SanType::DnsName(name));
        }
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![
            KeyUsagePurpose::DigitalSignature,
            KeyUsagePurpose::KeyEncipherment,
        ];
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        params.not_before = now - NODE_BACKDATE;
        params.not_after = now + life;
        params.serial_number = Some(random_serial());
        params.use_authority_key_identifier_extension = true;
        params.key_identifier_method = key_id(request.csr.public_key_der());
        let issuer = self.issuer()?;
        let cert = params
            .signed_by(&request.csr.spki()?, &issuer)
            .map_err(RootError::Sign)?;
        let mut chain = pem_of(&cert);
        chain.extend_from_slice(&self.intermediates);
        Ok(chain)
    }

    /// Signs another root's subject, key and validity with this root.
    pub fn cross_sign(&self, other_cert_pem: &[u8]) -> Result<Vec<u8>, RootError> {
        let der = CertificateDer::from_pem_slice(other_cert_pem).map_err(|_| RootError::Empty)?;
        let (_, other) =
            X509Certificate::from_der(&der).map_err(|e| RootError::Parse(e.to_string()))?;
        let mut params = ca_params(other.public_key().raw);
        params.distinguished_name = copy_name(other.subject())?;
        params.not_before = other.validity().not_before.to_datetime();
        params.not_after = other.validity().not_after.to_datetime();
        params.use_authority_key_identifier_extension = true;
        for extension in other.extensions() {
            use x509_parser::extensions::ParsedExtension::SubjectKeyIdentifier;
            if let SubjectKeyIdentifier(id) = extension.parsed_extension() {
                params.key_identifier_method = KeyIdMethod::PreSpecified(id.0.to_vec());
            }
        }
        let key = SubjectPublicKeyInfo::from_der(other.public_key().raw)
            .map_err(|e| RootError::Key(KeyError::Unsupported(e)))?;
        let cert = params
            .signed_by(&key, &self.issuer()?)
            .map_err(RootError::Sign)?;
        let (_, made) =
            X509Certificate::from_der(cert.der()).map_err(|e| RootError::Parse(e.to_string()))?;
        if made.subject().as_raw() != other.subject().as_raw() {
            return Err(RootError::Subject);
        }
        Ok(pem_of(&cert))
    }

    pub(super) fn issuer(&self) -> Result<Issuer<'static, &rcgen::KeyPair>, RootError> {
        Issuer::from_ca_cert_der(&self.cert_der, self.key.pair()).map_err(RootError::Sign)
    }
}

fn ca_params(public_key_der: &[u8]) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.key_identifier_method = key_id(public_key_der);
    params.serial_number = Some(random_serial());
    params
}

/// The SHA-1 of the public key's bits, as in RFC 5280 §4.2.1.2 (1) and SwarmKit's certificates.
pub(super) fn key_id(public_key_der: &[u8]) -> KeyIdMethod {
    let bits = x509_parser::x509::SubjectPublicKeyInfo::from_der(public_key_der)
        .map(|(_, key)| key.subject_public_key.data.to_vec())
        .unwrap_or_else(|_| public_key_der.to_vec());
    let id = digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, &bits);
    KeyIdMethod::PreSpecified(id.as_ref().to_vec())
}

/// A random serial number: 159 bits, positive, without a leading zero byte.
pub(super) fn random_serial() -> SerialNumber {
    let mut bytes: [u8; 20] = rand::random();
    bytes[0] = (bytes[0] & 0x7f) | 0x40;
    SerialNumber::from_slice(&bytes)
}

fn printable(text: &str) -> DnValue {
    match PrintableString::try_from(text) {
        Ok(text) => DnValue::PrintableString(text),
        Err(_) => DnValue::Utf8String(text.to_owned()),
    }
}

fn copy_name(name: &x509_parser::x509::X509Name<'_>) -> Result<DistinguishedName, RootError> {
    let mut copy = DistinguishedName::new();
    for attribute in name.iter_attributes() {
        let oid: Vec<u64> = attribute
            .attr_type()
            .iter()
            .ok_or(RootError::Subject)?
            .collect();
        let text = attribute.as_str().map_err(|_| RootError::Subject)?;
        let is_printable = attribute.attr_value().header.tag().0 == 19;
        let value = if is_printable {
            printable(text)
        } else {
            DnValue::Utf8String(text.to_owned())
        };
        copy.push(DnType::from_oid(&oid), value);
    }
    Ok(copy)
}
