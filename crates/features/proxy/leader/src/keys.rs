//! Generates the keys of certificates.

use rcgen::{
    CertificateParams, CertificateSigningRequest, DistinguishedName, KeyPair,
    PKCS_ECDSA_P256_SHA256,
};

/// A P-256 key. rcgen and instant-acme would choose P-384, whose signature makes every handshake much slower.
pub(crate) fn generate() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}

/// A new key, and a request for a certificate that has these names and no subject.
pub(crate) fn signing_request(
    names: Vec<String>,
) -> Result<(KeyPair, CertificateSigningRequest), rcgen::Error> {
    let key = generate()?;
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name = DistinguishedName::new();
    let request = params.serialize_request(&key)?;
    Ok((key, request))
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateSigningRequestParams, PublicKeyData as _};

    use super::*;

    #[test]
    fn a_request_has_a_p256_key_and_the_names() {
        let names = vec!["*.example.test".to_owned(), "192.0.2.1".to_owned()];
        let (key, request) = signing_request(names.clone()).unwrap();
        let read = CertificateSigningRequestParams::from_der(request.der()).unwrap();
        assert_eq!(key.algorithm(), &PKCS_ECDSA_P256_SHA256);
        assert_eq!(read.public_key.der_bytes(), key.der_bytes());
        let expected = CertificateParams::new(names).unwrap().subject_alt_names;
        assert_eq!(read.params.subject_alt_names, expected);
    }
}
