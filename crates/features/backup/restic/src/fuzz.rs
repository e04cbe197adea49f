//! Entry points for the fuzzer only.

use skep_restic_codec::zstd;

use crate::format::{name, tree::Tree};
use crate::repository::{IndexFile, Snapshot};
use crate::store::{read_listing, read_sftp};

/// What a repository has, once it is decrypted, and what servers answer.
pub fn repository(bytes: &[u8]) {
    let _ = serde_json::from_slice::<IndexFile>(bytes);
    let _ = serde_json::from_slice::<Snapshot>(bytes);
    if let Ok(tree) = serde_json::from_slice::<Tree>(bytes) {
        for node in &tree.nodes {
            let _ = name::unquote(&node.name);
        }
    }
    if let Ok(text) = std::str::from_utf8(bytes) {
        let read = name::unquote(text);
        // A name that was read is written so that it can be read again.
        assert!(read.is_none_or(|read| name::unquote(&name::quote(&read)) == Some(read)));
        let _ = crate::Destination::parse(text);
        let _ = text.parse::<skep_schedule::RetentionPolicy>();
        let _ = text.parse::<skep_schedule::Schedule>();
    }
    let _ = zstd::decompress(bytes, 1 << 20);
    read_listing(bytes);
    read_sftp(bytes);
}

/// Valid inputs to begin with.
#[must_use]
pub fn seeds() -> Vec<Vec<u8>> {
    let texts: [&[u8]; 6] = [
        br#"{"nodes":[{"name":"a\\xff","type":"file","mode":420,"mtime":"2026-05-01T03:00:00Z","content":[]}]}"#,
        br#"{"packs":[{"id":"4f2a91c34f2a91c34f2a91c34f2a91c34f2a91c34f2a91c34f2a91c34f2a91c3","blobs":[]}]}"#,
        b"<ListBucketResult><Contents><Key>a&amp;b</Key><Size>7</Size></Contents><IsTruncated>false</IsTruncated></ListBucketResult>",
        b"\x68\0\0\0\x07\0\0\0\x01\0\0\0\x01a\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x05",
        b"sftp://u@[::1]:22//srv/b",
        b"*/15 10-20/2 1,15 jan-mar mon",
    ];
    texts.map(<[u8]>::to_vec).into()
}
