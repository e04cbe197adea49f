//! skep's own replicated state: typed, versioned records. Each is a SwarmKit resource, so dockerd managers keep it unread.
//!
//! A record is found by its name, which is unique among the records of all kinds, whatever its case. One that cannot be
//! decoded, or has a newer version, is an error: it is never taken for missing, overwritten or removed.

mod encoding;
pub mod formats;
mod protobuf;

use std::sync::Arc;

use prost_types::Timestamp;
use skep_objects::data_format;
pub use skep_objects::records::UnreadableRecord;
use skep_objects::records::{check_version, stored_version};
use skep_objects::swarmkit::{Annotations, Extension, Resource, StoreSnapshot};

pub use self::encoding::{Content, Empty, Encoding, Json};
use self::formats::{DataFormat, Shape};
pub use self::protobuf::Protobuf;
use crate::{Event, Object, StoreObject as _, Tx, TxError, View};

/// The label of a resource that has its record's version.
const VERSION: &str = "version";

/// A kind of record.
pub trait Record: Sized {
    /// The kind of its resources.
    const KIND: &str;
    /// The changes that an older manager must not read, oldest first. They are defined in [`formats`].
    const SHAPES: &[Shape] = &[];
    /// The newest version that this program reads.
    #[expect(clippy::cast_possible_truncation, reason = "a kind has a few shapes")]
    const VERSION: u32 = 1 + Self::SHAPES.len() as u32;
    /// The format of the stored content.
    type Encoding: Encoding<Self>;

    /// The id for the resource of a new record.
    fn new_id(name: &str) -> String {
        name.to_owned()
    }

    /// The record with this name.
    fn get(view: &View, name: &str) -> Result<Option<Self>, UnreadableRecord> {
        find::<Self>(view, name).map(|it| decode(it)).transpose()
    }

    /// Whether there is one with this name, readable or not.
    fn exists(view: &View, name: &str) -> bool {
        find::<Self>(view, name).is_some()
    }

    /// When the record with this name was first stored.
    fn created_at(view: &View, name: &str) -> Option<Timestamp> {
        find::<Self>(view, name)?.meta.as_ref()?.created_at
    }

    /// The records whose names begin with `prefix`, with their names.
    fn with_prefix(
        view: &View,
        prefix: &str,
    ) -> impl Iterator<Item = Result<(String, Self), UnreadableRecord>> {
        let all = view.resources_by_kind(Self::KIND);
        let named = all.filter(move |it| it.name().starts_with(prefix));
        named.map(|it| Ok((it.name().to_owned(), decode(it)?)))
    }

    /// Like [`Self::with_prefix`] for records whose id is their name, but it reads no others.
    fn with_id_prefix(view: &View, prefix: &str) -> Result<Vec<Self>, UnreadableRecord> {
        let found = view.by_id_prefix::<Resource>(prefix);
        found.map(|it| decode(it)).collect()
    }

    /// Whether at least so many ids begin with `prefix`. It decodes nothing.
    fn has_id_prefix(view: &View, prefix: &str, least: usize) -> bool {
        view.by_id_prefix::<Resource>(prefix).take(least).count() == least
    }

    /// Changes the records of this kind in a backup, and keeps those for which `keep` is true. Unreadable ones stay.
    fn retain_in(snapshot: &mut StoreSnapshot, mut keep: impl FnMut(&mut Self) -> bool) {
        let format = DataFormat::among(&snapshot.resources);
        snapshot.resources.retain_mut(|stored| {
            let Some(Ok(mut record)) = (stored.kind == Self::KIND).then(|| decode(stored)) else {
                return true;
            };
            let is_kept = keep(&mut record);
            if let Ok(changed) = encode(&record, stored.name(), Some(stored), format) {
                *stored = changed;
            }
            is_kept
        });
    }

    /// The records of this kind, each decoded or an error.
    fn all(view: &View) -> impl Iterator<Item = Result<Self, UnreadableRecord>> {
        view.resources_by_kind(Self::KIND).map(|it| decode(it))
    }

    /// The records of this kind that cannot be decoded.
    fn unreadable(view: &View) -> Vec<UnreadableRecord> {
        Self::all(view).filter_map(Result::err).collect()
    }

    /// The name of the record of this kind that an event creates, changes or removes.
    fn name_in(event: &Event) -> Option<&str> {
        resource_in::<Self>(event).map(|it| it.name())
    }

    /// That record itself: the new one, or the one that was removed.
    fn changed_by(event: &Event) -> Option<Result<Self, UnreadableRecord>> {
        resource_in::<Self>(event).map(|it| decode(it))
    }

    /// Stores the record under this name, unless it is unchanged.
    fn put_as(&self, tx: &mut Tx, name: &str) -> Result<(), TxError> {
        let stored = find::<Self>(tx, name).cloned();
        let format = match Self::SHAPES {
            [] => data_format::OLDEST,
            _ => DataFormat::of(tx),
        };
        let encoded = encode(self, name, stored.as_deref(), format);
        if let (Err(TxError::NeedsFormat { what, .. }), Some(newest)) =
            (&encoded, Self::SHAPES.last())
        {
            // This refusal also names the manager.
            DataFormat::require(tx, newest.format, what)?;
        }
        let resource = encoded?;
        match stored {
            Some(stored) if *stored == resource => Ok(()),
            Some(_) => tx.update_resource(resource).map(drop),
            None => {
                if tx.extension_by_name(Self::KIND).is_none() {
                    tx.create_extension(extension::<Self>())?;
                }
                let id = Self::new_id(name);
                tx.create_resource(Resource { id, ..resource }).map(drop)
            }
        }
    }

    /// Removes the record with this name, if there is one.
    fn remove_named(tx: &mut Tx, name: &str) -> Result<(), TxError> {
        let Some(stored) = find::<Self>(tx, name).cloned() else {
            return Ok(());
        };
        decode::<Self>(&stored)?;
        tx.remove_resource(&stored.id).map(drop)
    }
}

/// A record whose name follows from its content.
pub trait NamedRecord: Record {
    /// Unique among the records of all kinds.
    fn name(&self) -> String;

    /// Stores the record, unless it is unchanged.
    fn put(&self, tx: &mut Tx) -> Result<(), TxError> {
        self.put_as(tx, &self.name())
    }

    /// Removes it, if it is there.
    fn remove(&self, tx: &mut Tx) -> Result<(), TxError> {
        Self::remove_named(tx, &self.name())
    }
}

fn find<'a, T: Record>(view: &'a View, name: &str) -> Option<&'a Arc<Resource>> {
    let mut found = view.by_name::<Resource>(name);
    found.find(|it| it.kind == T::KIND && it.name() == name)
}

fn resource_in<T: Record>(event: &Event) -> Option<&Arc<Resource>> {
    let Some(Object::Resource(resource)) = event.object() else {
        return None;
    };
    (resource.kind == T::KIND).then_some(resource)
}

fn content(resource: &Resource) -> Content {
    Content {
        payload: resource.payload.as_ref().map(|it| it.value.clone()),
        labels: resource.annotations.clone().unwrap_or_default().labels,
    }
}

/// The extension that registers a kind. For clients of the control API, as are [`decode`] and [`encode`].
#[must_use]
pub fn extension<T: Record>() -> Extension {
    Extension {
        id: T::KIND.to_owned(),
        annotations: Some(Annotations::named(T::KIND)),
        ..Extension::default()
    }
}

/// The record in a resource of its kind.
pub fn decode<T: Record>(resource: &Resource) -> Result<T, UnreadableRecord> {
    Ok(load(resource)?.0)
}

/// Also returns the content, in its newest shape.
fn load<T: Record>(resource: &Resource) -> Result<(T, Content), UnreadableRecord> {
    let unreadable = |cause| UnreadableRecord {
        name: resource.name().to_owned(),
        cause,
    };
    let mut content = content(resource);
    let stored = content.labels.remove(VERSION);
    let version = check_version(stored.as_deref(), T::VERSION).map_err(unreadable)?;
    formats::to_newest(&mut content, version, T::SHAPES).map_err(unreadable)?;
    let record = T::Encoding::decode(&content).map_err(unreadable)?;
    Ok((record, content))
}

/// The resource that replaces `stored`, or a new one without an id, for a store with this data format.
pub fn encode<T: Record>(
    record: &T,
    name: &str,
    stored: Option<&Resource>,
    format: u32,
) -> Result<Resource, TxError> {
    let loaded = stored.map(load::<T>).transpose()?;
    let mut content = loaded.map(|(_, content)| content).unwrap_or_default();
    T::Encoding::encode(record, &mut content);
    let allowed = T::SHAPES.partition_point(|shape| shape.format <= format);
    let too_new = &T::SHAPES[allowed..];
    formats::take_back(&mut content, too_new).map_err(|cause| TxError::NeedsFormat {
        what: format!("this change of {name}"),
        cause,
    })?;
    let version = T::VERSION - u32::try_from(too_new.len()).unwrap_or(0);
    let label = stored_version(version).map(|text| (VERSION.to_owned(), text));
    content.labels.extend(label);
    Ok(Resource {
        annotations: Some(Annotations {
            labels: content.labels,
            ..Annotations::named(name)
        }),
        kind: T::KIND.to_owned(),
        payload: content.payload.map(|value| prost_types::Any {
            type_url: T::KIND.to_owned(),
            value,
        }),
        ..stored.cloned().unwrap_or_default()
    })
}

#[cfg(test)]
mod tests;
