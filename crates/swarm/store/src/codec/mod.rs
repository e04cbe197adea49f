//! Log entries and snapshots as bytes: SwarmKit's `InternalRaftRequest` and `Snapshot`.
//!
//! Tables and messages share the objects, so the two messages that contain objects are encoded here
//! field by field, without a copy.

mod snapshot;

use std::sync::Arc;

use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len};
use skep_objects::swarmkit::{InternalRaftRequest, StoreActionKind, store_action};

pub(crate) use self::snapshot::{decode_snapshot, encode_snapshot};
use crate::tables::event::Event;
use crate::tables::object::{Kind, Object, StoreObject};
use crate::tables::table::Tables;

/// The largest log entry. A larger transaction is refused. It has room for a service with two specs
/// of the largest size, the current and the previous one. (SwarmKit's limit of 1.5 MiB lets a user
/// create a service that cannot be updated.) A dockerd accepts messages of up to 4 MiB.
pub const MAX_ENTRY_BYTES: usize = 3_584 << 10;
/// The number of bytes after which a batch of changes continues in the next entry.
pub const BATCH_BYTES: usize = 768 << 10;

/// Why committed bytes cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub enum CodecError {
    /// The bytes are not a valid message.
    #[error("decode {what}: {source}")]
    Malformed {
        /// The expected message.
        what: &'static str,
        /// The problem.
        source: prost::DecodeError,
    },
    /// The snapshot has a newer version than this program knows.
    #[error("snapshot version {0} is not known")]
    SnapshotVersion(i32),
    /// The change has no object, or a kind of object that this program does not know.
    #[error("store action {index} of entry has kind {kind} and {}", if *.target { "a target" } else { "no known target" })]
    UnknownAction {
        /// The position in the entry.
        index: usize,
        /// The number for create, update or remove.
        kind: i32,
        /// Whether the change has an object.
        target: bool,
    },
}

/// The field for this kind of object in a `StoreAction`.
const fn action_field(kind: Kind) -> u32 {
    match kind {
        Kind::Node => 2,
        Kind::Service => 3,
        Kind::Task => 4,
        Kind::Network => 5,
        Kind::Cluster => 6,
        Kind::Secret => 7,
        Kind::Resource => 8,
        Kind::Extension => 9,
        Kind::Config => 10,
        Kind::Volume => 11,
    }
}

/// Encodes a transaction's changes as `InternalRaftRequest{1 id, 2 repeated StoreAction}`.
pub(crate) fn encode_request(id: u64, events: &[Event]) -> Vec<u8> {
    let mut out = Vec::with_capacity(64 + events.len() * 256);
    prost::encoding::uint64::encode(1, &id, &mut out);
    for event in events {
        let (kind, object) = match event {
            Event::Created(object) => (StoreActionKind::StoreActionCreate, object),
            Event::Updated { new, .. } => (StoreActionKind::StoreActionUpdate, new),
            Event::Removed(object) => (StoreActionKind::StoreActionRemove, object),
            Event::Committed(_) => continue,
        };
        encode_action(kind, object, &mut out);
    }
    out
}

impl Event {
    /// The approximate number of bytes that the change takes in a log entry.
    pub fn encoded_len(&self) -> usize {
        self.object().map_or(0, change_len)
    }
}

/// Two keys, two lengths, and the kind of the change.
pub(crate) fn change_len(object: &Object) -> usize {
    /// The size of the two keys, the two lengths and the kind of the change.
    const FRAME: usize = 12;
    FRAME + encoded_len(object)
}

/// `StoreAction{1 kind, n object}` as field 2 of the request.
fn encode_action(kind: StoreActionKind, object: &Object, out: &mut Vec<u8>) {
    let kind = kind as i32;
    let object_len = encoded_len(object);
    let field = action_field(object.kind());
    let action_len = prost::encoding::int32::encoded_len(1, &kind)
        + key_len(field)
        + encoded_len_varint(object_len as u64)
        + object_len;
    encode_key(2, WireType::LengthDelimited, out);
    encode_varint(action_len as u64, out);
    prost::encoding::int32::encode(1, &kind, out);
    encode_key(field, WireType::LengthDelimited, out);
    encode_varint(object_len as u64, out);
    encode(object, out);
}

macro_rules! each_object {
    ($object:expr, $message:ident => $body:expr) => {
        match $object {
            Object::Node($message) => $body,
            Object::Service($message) => $body,
            Object::Network($message) => $body,
            Object::Task($message) => $body,
            Object::Cluster($message) => $body,
            Object::Secret($message) => $body,
            Object::Resource($message) => $body,
            Object::Extension($message) => $body,
            Object::Config($message) => $body,
            Object::Volume($message) => $body,
        }
    };
}

fn encoded_len(object: &Object) -> usize {
    each_object!(object, message => message.encoded_len())
}

fn encode(object: &Object, out: &mut Vec<u8>) {
    each_object!(object, message => message.encode_raw(out));
}

/// Reads the id of a request, which is the first field, without decoding the objects.
pub(crate) fn request_id(data: &[u8]) -> u64 {
    const ID_KEY: u8 = 1 << 3;
    match data.split_first() {
        Some((&ID_KEY, mut rest)) => prost::encoding::decode_varint(&mut rest).unwrap_or_default(),
        _ => 0,
    }
}

/// Decodes a request into the changes that it makes to `tables`.
pub(crate) fn decode_request(data: &[u8], tables: &Tables) -> Result<Vec<Event>, CodecError> {
    let request = InternalRaftRequest::decode(data).map_err(|source| CodecError::Malformed {
        what: "log entry",
        source,
    })?;
    let mut tables = tables.clone();
    let mut events = Vec::with_capacity(request.action.len());
    for (index, action) in request.action.into_iter().enumerate() {
        let kind = action.action;
        let unknown = |target| CodecError::UnknownAction {
            index,
            kind,
            target,
        };
        let target = action.target.ok_or_else(|| unknown(false))?;
        let removes = kind == StoreActionKind::StoreActionRemove as i32;
        let writes = kind == StoreActionKind::StoreActionCreate as i32
            || kind == StoreActionKind::StoreActionUpdate as i32;
        if !removes && !writes {
            return Err(unknown(true));
        }
        let event = event_of(removes, object_of(target, &tables), &tables);
        if let Some(event) = event {
            event.apply(&mut tables);
            events.push(event);
        }
    }
    Ok(events)
}

/// The change that an action makes. None if it removes an object that does not exist.
///
/// This does not check versions and names. The leader checked them before the entry was committed.
fn event_of(removes: bool, object: Object, tables: &Tables) -> Option<Event> {
    let old = object.stored_in(tables);
    match (removes, old) {
        (true, old) => old.map(Event::Removed),
        (false, None) => Some(Event::Created(object)),
        (false, Some(old)) => Some(Event::Updated { old, new: object }),
    }
}

/// The object of an action. It shares parts with the tables where they are equal.
fn object_of(target: store_action::Target, tables: &Tables) -> Object {
    use store_action::Target;
    fn shared<T: StoreObject>(mut object: T, tables: &Tables) -> Object {
        object.share(tables);
        Arc::new(object).into_object()
    }
    match target {
        Target::Node(object) => shared(object, tables),
        Target::Service(object) => shared(object, tables),
        Target::Task(object) => shared(object, tables),
        Target::Network(object) => shared(object, tables),
        Target::Cluster(object) => shared(object, tables),
        Target::Secret(object) => shared(object, tables),
        Target::Resource(object) => shared(object, tables),
        Target::Extension(object) => shared(object, tables),
        Target::Config(object) => shared(object, tables),
        Target::Volume(object) => shared(object, tables),
    }
}

#[cfg(test)]
mod tests;
