//! Imports certificates from PEM, or from the `acme.json` of Traefik 1 to 3.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use skep_objects::skep_v1::FrontCertificate;
use skep_store::Store;
use tonic::Status;

use crate::inventory::{Class, Inventory, Known};
use crate::leaf::Leaf;
use crate::{listing, stored};

const MAX_PEM_BYTES: usize = 64 << 10;

/// Stores those that are better than what the swarm has. One that is broken does not keep the others out.
pub(crate) async fn import(store: &Store, text: &str) -> Result<Value, Status> {
    let (mut valid, mut warnings) = (Vec::new(), Vec::new());
    for (name, pem) in entries(text).map_err(Status::invalid_argument)? {
        match read(&pem) {
            Ok(certificate) => valid.push(Known::new(name, certificate, false)),
            Err(why) => warnings.push(format!("{name} is not imported: {why}")),
        }
    }
    if valid.is_empty() {
        return Err(Status::invalid_argument(warnings.join("; ")));
    }
    // The one that is stored last is served.
    valid.sort_by_key(|it| (it.class, it.leaf.end));
    let inventory = Inventory::of(&store.view());
    let mut imported = Vec::new();
    for new in valid {
        let is_as_good = |it: &Known| {
            it.class != Class::Secret
                && it.is_valid(inventory.now)
                && (it.class, it.leaf.end) >= (new.class, new.leaf.end)
        };
        if new
            .leaf
            .names
            .iter()
            .all(|name| inventory.covering(name).any(is_as_good))
        {
            warnings.push(format!(
                "{} is not imported: the swarm has one that is valid as long",
                new.name
            ));
            continue;
        }
        imported.push(listing::id(
            &stored::keep(store, new.certificate)
                .await
                .map_err(Status::unavailable)?,
        ));
    }
    Ok(json!({"Imported": imported, "Warnings": warnings}))
}

pub(crate) fn read(pem: &[u8]) -> Result<FrontCertificate, &'static str> {
    if pem.len() > MAX_PEM_BYTES {
        return Err("it is larger than 64 KiB");
    }
    let (leaf, text) = Leaf::with_key(pem)?;
    match stored::now() {
        now if now >= leaf.end => Err("it has expired"),
        now if now < leaf.begin => Err("it is not valid yet"),
        _ => Ok(FrontCertificate {
            names: leaf.names,
            chain: text.to_owned(),
            key: text.to_owned(),
            expires: leaf.end,
            is_imported: true,
            ..FrontCertificate::default()
        }),
    }
}

/// Each chain with its key in PEM, and what messages call it.
pub(crate) fn entries(text: &str) -> Result<Vec<(String, Vec<u8>)>, String> {
    let text = text.trim_start_matches('\u{feff}').trim_start();
    if !text.starts_with('{') {
        return Ok(vec![("the certificate".to_owned(), text.into())]);
    }
    let file: Value =
        serde_json::from_str(text).map_err(|error| format!("invalid acme.json: {error}"))?;
    // Traefik 1 has no resolvers.
    let resolvers = file
        .as_object()
        .into_iter()
        .flat_map(|it| it.values())
        .chain([&file]);
    let certificates = resolvers
        .filter_map(|it| field(it, "certificates").as_array())
        .flatten();
    let entry = |entry: &Value| {
        let pem = |key: &str| {
            STANDARD
                .decode(field(entry, key).as_str().unwrap_or_default())
                .unwrap_or_default()
        };
        let domain = field(field(entry, "domain"), "main")
            .as_str()
            .unwrap_or_default();
        (
            format!("the certificate for {domain:?}"),
            [pem("certificate"), pem("key")].join(&b'\n'),
        )
    };
    Some(certificates.map(entry).collect::<Vec<_>>())
        .filter(|it| !it.is_empty())
        .ok_or_else(|| "the acme.json has no certificates".to_owned())
}

/// Go's JSON ignores case.
fn field<'a>(object: &'a Value, name: &str) -> &'a Value {
    let mut fields = object.as_object().into_iter().flatten();
    fields
        .find(|(key, _)| key.eq_ignore_ascii_case(name))
        .map_or(&Value::Null, |(_, value)| value)
}
