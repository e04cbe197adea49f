//! A snapshot of etcd's: `1 CRC-32C of the rest | 2 raftpb.Snapshot`, whose data is encrypted.

use prost::Message;
use skep_objects::raftpb::Snapshot;

use super::sealed::{self, SealError};
use super::sum::crc32c;
use crate::member_log::RandomBytes;
use crate::seal::{Dek, DekSet};

#[derive(Clone, PartialEq, Message)]
struct File {
    #[prost(uint32, optional, tag = "1")]
    sum: Option<u32>,
    #[prost(bytes = "bytes", optional, tag = "2")]
    body: Option<bytes::Bytes>,
}

/// Reads a file. `None` if it is damaged or incomplete.
pub(super) fn read(bytes: &[u8], keys: &DekSet) -> Option<Result<Snapshot, SealError>> {
    let file = File::decode(bytes).ok()?;
    let body = file.body?;
    if body.is_empty() || crc32c(0, &body) != file.sum.unwrap_or_default() {
        return None;
    }
    let mut snapshot = Snapshot::decode(body).ok()?;
    let opened = sealed::open(snapshot.data(), keys);
    Some(opened.map(|data| {
        snapshot.data = Some(data.into());
        snapshot
    }))
}

pub(super) fn write(snapshot: &Snapshot, key: &Dek, random: RandomBytes<'_>) -> Vec<u8> {
    let sealed = Snapshot {
        data: Some(sealed::seal(snapshot.data(), key, random).into()),
        metadata: snapshot.metadata.clone(),
    };
    let body = sealed.encode_to_vec();
    let file = File {
        sum: Some(crc32c(0, &body)),
        body: Some(body.into()),
    };
    file.encode_to_vec()
}
