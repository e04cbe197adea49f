//! Certificates in the store: one record for each set of names.

use std::collections::BTreeSet;

use prost::Message as _;
use sha2::{Digest as _, Sha256};
use skep_objects::ids::new_id;
use skep_objects::skep_v1::{FrontCertificate, FrontCertificates};
use skep_store::records::{Content, Encoding, Record};
use skep_store::{Store, Tx, View};
use time::OffsetDateTime;

use super::secrets;

/// A certificate with its key, as protobuf.
#[derive(Debug)]
pub(super) struct StoredCertificate(FrontCertificate);

impl Record for StoredCertificate {
    const KIND: &str = "skep.certificate";
    type Encoding = Self;

    fn new_id(_: &str) -> String {
        new_id()
    }
}

impl Encoding<Self> for StoredCertificate {
    fn encode(record: &Self, content: &mut Content) {
        content.payload = Some(record.0.encode_to_vec());
    }

    fn decode(content: &Content) -> Result<Self, String> {
        let bytes = content.payload.as_deref().unwrap_or_default();
        match FrontCertificate::decode(bytes) {
            Ok(certificate) if certificate.names.is_empty() => Err("it has no domain".to_owned()),
            decoded => decoded.map(Self).map_err(|error| error.to_string()),
        }
    }
}

/// The certificates that nodes serve; for the same names, a later one takes precedence. First expired ones, then
/// self-signed, then ACME certificates by expiry, and last those that users supplied.
pub(super) fn all(view: &View) -> FrontCertificates {
    let now = OffsetDateTime::now_utc().unix_timestamp();
    let mut ordered: Vec<_> = named(view).into_iter().map(|(_, it)| it).collect();
    ordered.sort_by_key(|it| (it.expires > now, it.expires != i64::MAX, it.expires));
    ordered.extend(secrets::certificates(view).into_iter().map(|(_, it)| it));
    FrontCertificates { all: ordered }
}

/// Certificates that were ordered or self-signed, with the names of their records.
pub(super) fn named(view: &View) -> Vec<(String, FrontCertificate)> {
    let readable = StoredCertificate::with_prefix(view, "").flatten();
    readable.map(|(name, stored)| (name, stored.0)).collect()
}

/// Identifies a set of names, in whatever order.
pub(super) fn key(names: &[String]) -> String {
    let names: BTreeSet<&str> = names.iter().map(String::as_str).collect();
    let digest = Sha256::digest(Vec::from_iter(names).join(","));
    digest[..12]
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

pub(super) fn is_same_set(one: &[String], other: &[String]) -> bool {
    one.iter().all(|it| other.contains(it)) && other.iter().all(|it| one.contains(it))
}

/// Removes records, by their names.
pub(super) async fn remove<T: Record>(store: &Store, names: &[String]) -> Result<(), String> {
    if names.is_empty() {
        return Ok(());
    }
    let remove = |tx: &mut Tx| names.iter().try_for_each(|name| T::remove_named(tx, name));
    store
        .update(remove)
        .await
        .map_err(|error| error.to_string())
}

/// Stores a certificate in the place of the one that has the same names, whatever its record is called: earlier
/// versions used the first name.
pub(super) async fn keep(store: &Store, certificate: FrontCertificate) -> Result<(), String> {
    let mut known = named(&store.view()).into_iter();
    let known = known.find(|(_, known)| is_same_set(&known.names, &certificate.names));
    let name = known.map_or_else(
        || format!("certificate {}", key(&certificate.names)),
        |it| it.0,
    );
    put(store, &name, StoredCertificate(certificate)).await
}

pub(super) async fn put<T: Record>(store: &Store, name: &str, record: T) -> Result<(), String> {
    let written = store.update(move |tx| record.put_as(tx, name)).await;
    written.map_err(|error| format!("store it: {error}"))
}
