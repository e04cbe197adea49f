//! Finds the image that a user's text refers to.

use skep_objects::reference::{Reference, is_hex_id};

use super::ImageError;
use super::index::{Index, Record};

pub(super) struct FoundImage {
    pub id: String,
    /// Whether the text is a name of the image and no part of its id.
    pub by_name: bool,
}

impl FoundImage {
    fn by_id(id: &str) -> Self {
        let (id, by_name) = (id.to_owned(), false);
        Self { id, by_name }
    }
}

/// The id from [`find`], or else from [`find_by_document`].
pub(super) fn find_any(index: &Index, name: &str) -> Result<String, ImageError> {
    match find(index, name) {
        Ok(found) => Ok(found.id),
        Err(error) => find_by_document(index, name).ok_or(error),
    }
}

/// The image that a manifest or index here leads to, whatever name is before its digest.
fn find_by_document(index: &Index, name: &str) -> Option<String> {
    let reference = Reference::parse(name).ok()?;
    let digest = reference.digest()?;
    let leads = |record: &&Record| {
        record.manifest == digest || record.documents.iter().any(|document| document == digest)
    };
    index.records.values().find(leads).map(|it| it.id.clone())
}

/// Full id, then name, then the unique beginning of an id.
pub(super) fn find(index: &Index, name: &str) -> Result<FoundImage, ImageError> {
    let not_found = || ImageError::NotFound(name.to_owned());
    let hex = name.strip_prefix("sha256:").unwrap_or(name);
    if is_hex_id(hex) {
        let id = format!("sha256:{hex}");
        if index.records.contains_key(&id) {
            return Ok(FoundImage::by_id(&id));
        }
        // `docker build --push -q` prints what the image is called in the registry.
        let mut digests = index.names.digests.iter();
        let pushed = digests.find(|(name, _)| name.ends_with(&format!("@{id}")));
        let pushed = pushed.map(|(_, image)| FoundImage::by_id(image));
        // Another engine may have called it by its manifest, or by its configuration.
        let mut records = index.records.values();
        let has_it = |record: &&Record| record.manifest == id || record.config() == id;
        let called = || Some(FoundImage::by_id(&records.find(has_it)?.id));
        return pushed.or_else(called).ok_or_else(not_found);
    }
    let reference = Reference::parse(name);
    if let Ok(reference) = &reference {
        if let Some(id) = index.names.get(reference) {
            let (id, by_name) = (id.to_owned(), true);
            return Ok(FoundImage { id, by_name });
        }
        // The digest may be the image's own: then the name before it says nothing.
        let own = reference.digest();
        if let Some(id) = own.filter(|id| index.records.contains_key(*id)) {
            return Ok(FoundImage::by_id(id));
        }
    }
    if !hex.is_empty() && hex.bytes().all(|b| b.is_ascii_hexdigit()) {
        let prefix = format!("sha256:{hex}");
        let mut matches = index.records.keys().filter(|id| id.starts_with(&prefix));
        match (matches.next(), matches.next()) {
            (Some(id), None) => return Ok(FoundImage::by_id(id)),
            (Some(_), Some(_)) => return Err(ImageError::Ambiguous(name.to_owned())),
            (None, _) => {}
        }
    }
    match reference {
        Ok(reference) => Err(ImageError::NotFound(reference.or_latest().familiar())),
        Err(error) => Err(error.into()),
    }
}
