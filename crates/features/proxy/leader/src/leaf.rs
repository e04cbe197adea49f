//! Parses the fields of a leaf certificate.

use x509_parser::extensions::GeneralName;
use x509_parser::pem::Pem;

/// The first certificate of a chain.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Leaf {
    pub names: Vec<String>,
    /// Valid from then until `end`, in seconds since 1970.
    pub begin: i64,
    pub end: i64,
    pub issuer: String,
}

impl Leaf {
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
        Some(Self {
            names: names.collect(),
            begin: certificate.validity().not_before.timestamp(),
            end: certificate.validity().not_after.timestamp(),
            issuer: issuer.to_owned(),
        })
    }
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
