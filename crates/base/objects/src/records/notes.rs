//! Notes on a volume: what managers store in the same object, so that both change in one write.
//!
//! SwarmKit's message has no field for them, but its annotations have `indices`: pairs that a swarm keeps, and no API
//! shows. dockerd managers pass them on unread.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{UnreadableRecord, check_version, json, stored_version};
use crate::swarmkit::{Annotations, IndexEntry, Volume, VolumeSpec};

/// A record that is stored as a JSON note.
pub trait VolumeRecord: Serialize + DeserializeOwned {
    /// The key of the note.
    const KEY: &str;
    /// Raise it for a change that an older manager must not read.
    const VERSION: u32 = 1;

    /// `None` if the volume has no such note.
    fn of(volume: &Volume) -> Result<Option<Self>, UnreadableRecord> {
        let decoded = get(volume, Self::KEY).map(|text| {
            check_version(get(volume, &version_key(Self::KEY)), Self::VERSION)?;
            json::decode(text.as_bytes())
        });
        let name = || Self::KEY.to_owned();
        decoded.transpose().map_err(|cause| UnreadableRecord {
            name: name(),
            cause,
        })
    }

    /// Whether the volume has the note, readable or not.
    fn is_on(volume: &Volume) -> bool {
        get(volume, Self::KEY).is_some()
    }

    /// Replaces the note. The caller has read it by [`VolumeRecord::of`], so it is not one of a newer version.
    fn write(&self, volume: &mut Volume) {
        let text = json::encode(self, get(volume, Self::KEY).map(str::as_bytes));
        set(volume, Self::KEY, Some(&text));
        set(
            volume,
            &version_key(Self::KEY),
            stored_version(Self::VERSION).as_deref(),
        );
    }
}

fn version_key(key: &str) -> String {
    format!("{key}.version")
}

/// The keys and texts of all notes.
pub fn all(volume: &Volume) -> impl Iterator<Item = (&str, &str)> {
    let annotations = volume.spec.iter().flat_map(|spec| &spec.annotations);
    let notes = annotations.flat_map(|annotations| &annotations.indices);
    notes.map(|note| (note.key.as_str(), note.val.as_str()))
}

/// The text of a note.
#[must_use]
pub fn get<'a>(volume: &'a Volume, key: &str) -> Option<&'a str> {
    all(volume).find(|note| note.0 == key).map(|note| note.1)
}

/// Replaces a note, or removes it.
pub fn set(volume: &mut Volume, key: &str, text: Option<&str>) {
    let spec = volume.spec.get_or_insert_default();
    let notes = &mut spec.annotations.get_or_insert_default().indices;
    notes.retain(|note| note.key != key);
    notes.extend(text.map(|text| IndexEntry {
        key: key.to_owned(),
        val: text.to_owned(),
    }));
}

/// Gives a client's spec the notes of the stored one, or none: clients neither see nor write notes.
pub fn keep(spec: &mut VolumeSpec, stored: Option<&Annotations>) {
    let notes = stored.map(|stored| stored.indices.clone());
    spec.annotations.get_or_insert_default().indices = notes.unwrap_or_default();
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Count<const VERSION: u32>(u8);

    impl<const VERSION: u32> VolumeRecord for Count<VERSION> {
        const KEY: &str = "count";
        const VERSION: u32 = VERSION;
    }

    #[test]
    fn a_note_of_a_newer_version_is_an_error_and_an_older_one_is_read() {
        let mut volume = Volume::default();
        assert_eq!(Count::<1>::of(&volume), Ok(None));
        Count::<1>(7).write(&mut volume);
        assert_eq!(all(&volume).collect::<Vec<_>>(), [("count", "7")]);
        assert_eq!(Count::<2>::of(&volume), Ok(Some(Count(7))));
        Count::<2>(8).write(&mut volume);
        let error = Count::<1>::of(&volume).unwrap_err();
        assert_eq!(
            error.cause,
            "it has version 2, and this manager supports version 1"
        );
    }
}
