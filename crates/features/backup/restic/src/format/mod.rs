//! The parts of restic's format that need no repository: ids, encryption, names and trees.

pub(crate) mod base64_bytes;
pub(crate) mod crypto;
pub(crate) mod id;
pub(crate) mod name;
pub(crate) mod timestamp;
pub(crate) mod tree;
pub(crate) mod zstd;
