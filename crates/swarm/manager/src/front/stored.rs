//! Certificates in the store: one resource for each set of names, and secrets that somebody gave. A resource that cannot
//! be decoded is never overwritten or removed.

use std::collections::BTreeSet;

use prost::Message as _;
use sha2::{Digest as _, Sha256};
use skep_objects::CERTIFICATE_LABEL;
use skep_objects::ids::new_id;
use skep_objects::skep_v1::{FrontCertificate, FrontCertificates};
use skep_objects::swarmkit::{Annotations, Extension, Resource, Secret};
use skep_store::{Store, StoreObject as _, Tx, TxError, View};
use time::OffsetDateTime;

use super::leaf::Leaf;

pub(super) const KIND: &str = "skep.certificate";
/// The account at the authority that orders them.
pub(super) const ACCOUNT: &str = "skep.acme-account";

/// Reads the payload of one kind of resource. None: it is damaged, or of a later version.
pub(super) type Decode<T> = fn(&[u8]) -> Option<T>;

/// What nodes show; a later one goes before others of its names. First the expired, then the self-signed, then the
/// ordered by their end, and last those that somebody gave.
pub(super) fn all(view: &View) -> FrontCertificates {
    let now = OffsetDateTime::now_utc().unix_timestamp();
    let mut ordered: Vec<_> = with_ids(view).into_iter().map(|(_, it)| it).collect();
    ordered.sort_by_key(|it| (it.expires > now, it.expires != i64::MAX, it.expires));
    ordered.extend(given(view));
    FrontCertificates { all: ordered }
}

/// Certificates that were ordered or made here, with the ids of their resources.
pub(super) fn with_ids(view: &View) -> Vec<(String, FrontCertificate)> {
    let read = readable(view, KIND, decode);
    read.map(|(resource, it)| (resource.id.clone(), it))
        .collect()
}

pub(super) fn decode(bytes: &[u8]) -> Option<FrontCertificate> {
    FrontCertificate::decode(bytes)
        .ok()
        .filter(|it| !it.names.is_empty())
}

/// The resources of a kind that can be decoded. [`unreadable`] has the others.
pub(super) fn readable<'a, T: 'a>(
    view: &'a View,
    kind: &'a str,
    decode: Decode<T>,
) -> impl Iterator<Item = (&'a Resource, T)> {
    let stored = view.resources_by_kind(kind);
    stored.filter_map(move |resource| Some((&**resource, payload(resource, decode)?)))
}

/// The names of the resources of a kind that cannot be decoded.
pub(super) fn unreadable<T>(view: &View, kind: &str, decode: Decode<T>) -> Vec<String> {
    let stored = view.resources_by_kind(kind);
    let unreadable = stored.filter(|resource| payload(resource, decode).is_none());
    unreadable.map(|it| it.name().to_owned()).collect()
}

fn payload<T>(resource: &Resource, decode: Decode<T>) -> Option<T> {
    decode(&resource.payload.as_ref()?.value)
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

/// Secrets with a certificate and its key. They are nobody's to renew.
pub(super) fn given(view: &View) -> Vec<FrontCertificate> {
    let read = view
        .secrets()
        .filter(|secret| is_certificate(secret))
        .filter_map(|secret| {
            let data = &secret.spec.as_ref()?.data;
            let text = String::from_utf8(data.clone()).ok();
            let leaf = text.as_deref().and_then(Leaf::read);
            let (Some(text), Some(leaf)) = (text, leaf) else {
                tracing::warn!(
                    secret.name = secret.name(),
                    "a secret is labelled as a certificate, and has none in PEM"
                );
                return None;
            };
            Some(FrontCertificate {
                names: leaf.names,
                chain: text.clone(),
                key: text,
                expires: leaf.end,
                is_challenge: false,
            })
        });
    read.collect()
}

pub(super) fn is_certificate(secret: &Secret) -> bool {
    let annotations = secret
        .spec
        .as_ref()
        .and_then(|spec| spec.annotations.as_ref());
    annotations.is_some_and(|it| it.labels.contains_key(CERTIFICATE_LABEL))
}

/// Removes resources, by their ids.
pub(super) async fn remove(store: &Store, ids: &[String]) -> Result<(), String> {
    if ids.is_empty() {
        return Ok(());
    }
    let remove = |tx: &mut Tx| {
        ids.iter()
            .try_for_each(|id| tx.remove_resource(id).map(drop))
    };
    let removed = store.update(remove).await;
    removed.map_err(|error| error.to_string())
}

/// Stores a certificate in the place of the one that has the same names, whatever its resource is called: earlier
/// versions used the first name.
pub(super) async fn keep(store: &Store, certificate: FrontCertificate) -> Result<(), String> {
    let known = readable(&store.view(), KIND, decode)
        .find(|(_, known)| is_same_set(&known.names, &certificate.names))
        .map(|(resource, _)| resource.name().to_owned());
    let name = known.unwrap_or_else(|| format!("certificate {}", key(&certificate.names)));
    put(store, KIND, &name, certificate.encode_to_vec(), decode).await
}

/// # Errors
/// The resource is there, and cannot be decoded.
pub(super) fn get<T>(
    view: &View,
    kind: &str,
    name: &str,
    decode: Decode<T>,
) -> Result<Option<T>, String> {
    let found = view.resources_by_kind(kind).find(|it| it.name() == name);
    let unreadable = || format!("the stored {kind} record {name:?} cannot be decoded");
    found
        .map(|it| payload(it, decode).ok_or_else(unreadable))
        .transpose()
}

/// Creates a resource, or replaces one that `decode` can read.
pub(super) async fn put<T>(
    store: &Store,
    kind: &str,
    name: &str,
    value: Vec<u8>,
    decode: Decode<T>,
) -> Result<(), String> {
    get(&store.view(), kind, name, decode)?;
    let (id, extension) = (new_id(), new_id());
    let written = store
        .update(|tx| write(tx, kind, name, &value, [&id, &extension]))
        .await;
    written.map_err(|error| format!("store it: {error}"))
}

fn write(
    tx: &mut Tx,
    kind: &str,
    name: &str,
    value: &[u8],
    [id, extension]: [&String; 2],
) -> Result<(), TxError> {
    let annotations = |name: &str| {
        Some(Annotations {
            name: name.to_owned(),
            ..Annotations::default()
        })
    };
    let payload = Some(prost_types::Any {
        type_url: kind.to_owned(),
        value: value.to_vec(),
    });
    let known = tx
        .resources_by_kind(kind)
        .find(|it| it.name() == name)
        .cloned();
    if let Some(known) = known {
        let mut resource = Resource::clone(&known);
        resource.payload = payload;
        tx.update_resource(resource)?;
        return Ok(());
    }
    if tx.extension_by_name(kind).is_none() {
        tx.create_extension(Extension {
            id: extension.clone(),
            annotations: annotations(kind),
            ..Extension::default()
        })?;
    }
    tx.create_resource(Resource {
        id: id.clone(),
        annotations: annotations(name),
        kind: kind.to_owned(),
        payload,
        ..Resource::default()
    })?;
    Ok(())
}
