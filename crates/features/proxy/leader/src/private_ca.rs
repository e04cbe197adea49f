//! The swarm's CA for private domains. It is not the CA of the nodes, which is rotated and authenticates managers.

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose,
};
use serde::{Deserialize, Serialize};
use skep_objects::skep_v1::FrontCertificate;
use skep_store::records::{Json, Record};
use skep_store::{Store, Tx, TxError};
use time::{Duration, OffsetDateTime};

use crate::keys;

const NAME: &str = "private-ca";
const CA_LIFETIME: Duration = Duration::days(20 * 365);
/// Apple's systems refuse server certificates for more than 825 days.
const LIFETIME: Duration = Duration::days(365);
/// For clients whose clock is behind.
const BACKDATING: Duration = Duration::days(1);

/// In PEM.
#[derive(Serialize, Deserialize)]
pub(crate) struct PrivateCa {
    pub certificate: String,
    key: String,
}

impl Record for PrivateCa {
    const KIND: &str = "skep.private-ca";
    type Encoding = Json;
}

impl PrivateCa {
    /// Creates it on first use.
    pub async fn load(store: &Store) -> Result<Self, String> {
        let new = Self::generate().map_err(|error| error.to_string())?;
        let load = |tx: &mut Tx| -> Result<Self, TxError> {
            match Self::get(tx, NAME)? {
                Some(known) => Ok(known),
                None => new.put_as(tx, NAME).map(|()| new),
            }
        };
        store.update(load).await.map_err(|error| error.to_string())
    }

    fn generate() -> Result<Self, rcgen::Error> {
        // Trust stores confuse CAs of the same name.
        let mut params = params(
            &format!("skep private CA {:.8}", skep_objects::ids::new_id()),
            &[],
            CA_LIFETIME,
        )?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = keys::generate()?;
        Ok(Self {
            certificate: params.self_signed(&key)?.pem(),
            key: key.serialize_pem(),
        })
    }

    pub fn issue(&self, names: &[String]) -> Result<FrontCertificate, rcgen::Error> {
        let issuer = Issuer::from_ca_cert_pem(&self.certificate, KeyPair::from_pem(&self.key)?)?;
        let mut params = params(
            &format!("{:.64}", names.first().map_or("", String::as_str)),
            names,
            LIFETIME,
        )?;
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        let key = keys::generate()?;
        Ok(FrontCertificate {
            names: names.to_vec(),
            chain: params.signed_by(&key, &issuer)?.pem(),
            key: key.serialize_pem(),
            expires: params.not_after.unix_timestamp(),
            is_private: true,
            ..FrontCertificate::default()
        })
    }
}

fn params(
    common_name: &str,
    names: &[String],
    lifetime: Duration,
) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name = DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::OrganizationName, "skep");
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    params.not_before = OffsetDateTime::now_utc() - BACKDATING;
    params.not_after = params.not_before + lifetime;
    Ok(params)
}
