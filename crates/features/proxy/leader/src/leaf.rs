//! Parses the fields of a leaf certificate.

use std::net::IpAddr;

use instant_acme::CertificateIdentifier;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::pem::Pem;

/// The first certificate of a chain.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Leaf {
    pub names: Vec<String>,
    /// Valid from then until `end`, in seconds since 1970.
    pub begin: i64,
    pub end: i64,
    pub issuer: String,
    pub serial: String,
    /// For ARI. None if it does not name its issuer's key.
    pub identifier: Option<CertificateIdentifier<'static>>,
}

impl Leaf {
    /// Checks a chain and its key, in PEM, as the nodes' proxies would.
    pub fn with_key(data: &[u8]) -> Result<(Self, &str), &'static str> {
        const NO_CERTIFICATE: &str = "it has no PEM certificate";
        let text = str::from_utf8(data)
            .map_err(|_| NO_CERTIFICATE)?
            .trim_start_matches('\u{feff}');
        let leaf = Self::read(text).ok_or(NO_CERTIFICATE)?;
        let chain: Result<_, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
        let key = PrivateKeyDer::from_pem_slice(text.as_bytes())
            .map_err(|_| "it has no unencrypted PEM key")?;
        let provider = skep_tls::provider();
        CertifiedKey::from_der(chain.map_err(|_| NO_CERTIFICATE)?, key, &provider)
            .map_err(|_| "its key is not supported, or does not match its first certificate")?;
        match leaf.names.is_empty() {
            true => Err("it has no subject alternative name"),
            false => Ok((leaf, text)),
        }
    }

    /// Parses PEM text, which may also contain keys.
    pub fn read(text: &str) -> Option<Self> {
        let mut blocks = Pem::iter_from_buffer(text.as_bytes()).filter_map(Result::ok);
        let pem = blocks.find(|block| block.label == "CERTIFICATE")?;
        let certificate = pem.parse_x509().ok()?;
        let alternatives = certificate.subject_alternative_name().ok().flatten();
        let names = alternatives
            .into_iter()
            .flat_map(|it| &it.value.general_names);
        let names = names.filter_map(|name| match name {
            GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
            GeneralName::IPAddress(bytes) => {
                let address = <[u8; 4]>::try_from(*bytes)
                    .map(IpAddr::from)
                    .or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from));
                address.ok().map(|it| it.to_string())
            }
            _ => None,
        });
        let issuer = certificate.issuer();
        let issuer = issuer
            .iter_organization()
            .chain(issuer.iter_common_name())
            .next();
        let issuer = issuer
            .and_then(|name| name.as_str().ok())
            .unwrap_or_default();
        let issuer_key = certificate
            .iter_extensions()
            .find_map(|it| match it.parsed_extension() {
                ParsedExtension::AuthorityKeyIdentifier(key) => key.key_identifier.as_ref(),
                _ => None,
            });
        Some(Self {
            serial: certificate.raw_serial_as_string(),
            identifier: issuer_key
                .map(|it| CertificateIdentifier::new(it.0.into(), certificate.raw_serial().into())),
            names: names.collect(),
            begin: certificate.validity().not_before.timestamp(),
            end: certificate.validity().not_after.timestamp(),
            issuer: issuer.to_owned(),
        })
    }
}

/// Checks the content of a secret with the label `skep.certificate`.
pub fn check_certificate(data: &[u8]) -> Result<(), &'static str> {
    Leaf::with_key(data).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_found_beside_its_key() {
        let made =
            rcgen::generate_simple_self_signed(vec!["A.test".to_owned(), "*.b.test".to_owned()]);
        let made = made.unwrap();
        let text = format!("{}\n{}", made.signing_key.serialize_pem(), made.cert.pem());
        let leaf = Leaf::read(&text).unwrap();
        assert_eq!(leaf.names, ["a.test", "*.b.test"]);
        assert!(leaf.begin < leaf.end);
        assert_eq!(
            Leaf::read("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"),
            None
        );
    }
}
