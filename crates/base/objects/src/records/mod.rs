//! The formats of skep's own replicated state. A record is a resource of the store (`skep_store::records`), or a note on
//! a volume ([`notes`]).
//!
//! Each kind has a version. A manager neither reads, changes nor removes a record whose version is above its own. An added
//! JSON field needs no new version: older managers keep it ([`json`]).

pub mod json;
pub mod notes;

/// A record exists and cannot be decoded. It must not be taken for a missing one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("stored record {name} cannot be decoded: {cause}")]
pub struct UnreadableRecord {
    /// The name of the resource, or the key of the note.
    pub name: String,
    /// The decoder's error.
    pub cause: String,
}

/// Returns the stored version, unless it is above the `supported` one. A record without a version has version 1.
pub fn check_version(stored: Option<&str>, supported: u32) -> Result<u32, String> {
    let stored = stored.unwrap_or("1");
    match stored.parse::<u32>() {
        Ok(version) if version <= supported => Ok(version),
        _ => Err(format!(
            "it has version {stored}, and this manager supports version {supported}"
        )),
    }
}

/// The version as it is stored. Version 1 is left out, as it was before records had versions.
#[must_use]
pub fn stored_version(version: u32) -> Option<String> {
    (version > 1).then(|| version.to_string())
}
