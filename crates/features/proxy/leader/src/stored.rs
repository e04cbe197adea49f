//! Certificates in the store: one record for each set of names.

use std::collections::BTreeSet;

use prost::Message as _;
use sha2::{Digest as _, Sha256};
use skep_objects::ids::new_id;
use skep_objects::skep_v1::FrontCertificate;
use skep_store::records::{Content, Encoding, Record};
use skep_store::{Store, Tx, TxError, View};
use time::OffsetDateTime;

/// After a write that the store has refused.
pub(super) const RETRY_DELAY: std::time::Duration = std::time::Duration::from_secs(5);

/// A certificate with its key, as protobuf.
#[derive(Debug)]
pub(super) struct StoredCertificate(pub FrontCertificate);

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

/// In seconds since 1970.
pub(super) fn now() -> i64 {
    OffsetDateTime::now_utc().unix_timestamp()
}

/// RFC 3339. Empty for a time that never comes.
pub(super) fn format_time(seconds: i64) -> String {
    let time = OffsetDateTime::from_unix_timestamp(seconds).ok();
    time.and_then(|it| {
        it.format(&time::format_description::well_known::Rfc3339)
            .ok()
    })
    .unwrap_or_default()
}

/// Certificates that were issued or imported, with the names of their records.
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
    // A transaction has a limited number of changes.
    for names in names.chunks(100) {
        let remove = |tx: &mut Tx| names.iter().try_for_each(|name| T::remove_named(tx, name));
        store
            .update(remove)
            .await
            .map_err(|error| error.to_string())?;
    }
    Ok(())
}

/// Stores a certificate in the place of the one that has the same names, whatever its record is called: earlier
/// versions used the first name. One that browsers do not trust never replaces one that they may. Returns the record's name.
pub(super) async fn keep(
    store: &Store,
    mut certificate: FrontCertificate,
) -> Result<String, String> {
    let kind = |it: &FrontCertificate| match (it.is_private, is_staging(&it.directory)) {
        (true, _) => "private certificate",
        (_, true) => "staging certificate",
        _ => "certificate",
    };
    certificate.stored_at =
        i64::try_from(OffsetDateTime::now_utc().unix_timestamp_nanos() / 1_000_000).unwrap_or(0);
    let mut known = named(&store.view()).into_iter();
    let known = known.find(|(_, known)| {
        is_same_set(&known.names, &certificate.names) && kind(known) == kind(&certificate)
    });
    let name = known.map_or_else(
        || format!("{} {}", kind(&certificate), key(&certificate.names)),
        |it| it.0,
    );
    put(store, &name, StoredCertificate(certificate))
        .await
        .map(|()| name)
}

/// Whether the URL or the name of a CA is that of a test environment.
pub(super) fn is_staging(ca: &str) -> bool {
    ca.to_ascii_lowercase().contains("staging")
}

/// Changes a stored certificate, unless it no longer has this `chain`.
pub(super) async fn change(
    store: &Store,
    name: &str,
    chain: &str,
    change: impl FnOnce(&mut FrontCertificate) + Send,
) -> Result<(), String> {
    let write = |tx: &mut Tx| -> Result<(), TxError> {
        let Some(mut stored) = StoredCertificate::get(tx, name)?.filter(|it| it.0.chain == chain)
        else {
            return Ok(());
        };
        change(&mut stored.0);
        stored.put_as(tx, name)
    };
    store.update(write).await.map_err(|error| error.to_string())
}

pub(super) async fn put<T: Record>(store: &Store, name: &str, record: T) -> Result<(), String> {
    let written = store.update(move |tx| record.put_as(tx, name)).await;
    written.map_err(|error| format!("store it: {error}"))
}
