//! The data of a snapshot, as SwarmKit encodes it.

use std::sync::Arc;

use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len};
use skep_objects::swarmkit::{ClusterSnapshot, Snapshot, snapshot};

use super::{CodecError, encode, encoded_len};
use crate::tables::object::{Object, StoreObject};
use crate::tables::share::Exemplars;
use crate::tables::table::Tables;
use crate::tables::view::View;

/// Encodes `Snapshot{1 version, 2 membership, 3 store}` in pieces of about `piece` bytes, so that a
/// large store is never in memory twice.
pub(crate) fn encode_snapshot<E>(
    view: &View,
    membership: &ClusterSnapshot,
    piece: usize,
    mut write: impl FnMut(&[u8]) -> Result<(), E>,
) -> Result<(), E> {
    let mut out = Vec::with_capacity(piece + piece / 4);
    prost::encoding::message::encode(2, membership, &mut out);
    let mut store_len = 0;
    each_stored(&view.tables, |field, object| {
        let len = encoded_len(&object);
        store_len += key_len(field) + encoded_len_varint(len as u64) + len;
        Ok::<(), E>(())
    })?;
    encode_key(3, WireType::LengthDelimited, &mut out);
    encode_varint(store_len as u64, &mut out);
    each_stored(&view.tables, |field, object| {
        encode_key(field, WireType::LengthDelimited, &mut out);
        encode_varint(encoded_len(&object) as u64, &mut out);
        encode(&object, &mut out);
        if out.len() >= piece {
            write(&out)?;
            out.clear();
        }
        Ok(())
    })?;
    write(&out)
}

/// Every object with its field in `StoreSnapshot`, in the order of the fields.
fn each_stored<E>(
    tables: &Tables,
    mut visit: impl FnMut(u32, Object) -> Result<(), E>,
) -> Result<(), E> {
    tables
        .nodes
        .iter()
        .try_for_each(|object| visit(1, object.clone().into()))?;
    tables
        .services
        .iter()
        .try_for_each(|object| visit(2, object.clone().into()))?;
    tables
        .networks
        .iter()
        .try_for_each(|object| visit(3, object.clone().into()))?;
    tables
        .tasks
        .iter()
        .try_for_each(|object| visit(4, object.clone().into()))?;
    tables
        .clusters
        .iter()
        .try_for_each(|object| visit(5, object.clone().into()))?;
    tables
        .secrets
        .iter()
        .try_for_each(|object| visit(6, object.clone().into()))?;
    tables
        .resources
        .iter()
        .try_for_each(|object| visit(7, object.clone().into()))?;
    tables
        .extensions
        .iter()
        .try_for_each(|object| visit(8, object.clone().into()))?;
    tables
        .configs
        .iter()
        .try_for_each(|object| visit(9, object.clone().into()))?;
    tables
        .volumes
        .iter()
        .try_for_each(|object| visit(10, object.clone().into()))
}

/// Decodes a snapshot into the store that it holds, at `index`, and the members.
pub(crate) fn decode_snapshot(
    data: &[u8],
    index: u64,
) -> Result<(View, ClusterSnapshot), CodecError> {
    let snapshot = Snapshot::decode(data).map_err(|source| CodecError::Malformed {
        what: "snapshot",
        source,
    })?;
    if snapshot.version != snapshot::Version::V0 as i32 {
        return Err(CodecError::SnapshotVersion(snapshot.version));
    }
    let mut tables = Tables::default();
    let store = snapshot.store.unwrap_or_default();
    // Tasks share parts with networks and services, so those come first.
    insert_all(store.networks, &mut tables);
    insert_all(store.services, &mut tables);
    insert_all(store.nodes, &mut tables);
    let mut exemplars = Exemplars::default();
    for task in store.tasks {
        let task = exemplars.shared(task, &tables);
        tables.tasks.insert(task);
    }
    insert_all(store.clusters, &mut tables);
    insert_all(store.secrets, &mut tables);
    insert_all(store.resources, &mut tables);
    insert_all(store.extensions, &mut tables);
    insert_all(store.configs, &mut tables);
    insert_all(store.volumes, &mut tables);
    Ok((
        View {
            tables: Arc::new(tables),
            version: index,
        },
        snapshot.membership.unwrap_or_default(),
    ))
}

fn insert_all<T: StoreObject>(objects: Vec<T>, tables: &mut Tables) {
    for mut object in objects {
        object.share(tables);
        T::table_mut(tables).insert(Arc::new(object));
    }
}
