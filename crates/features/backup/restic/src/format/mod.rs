//! The pieces of restic's format that need no repository: ids, seals, names, and folders as text.

pub(crate) mod base64_bytes;
pub(crate) mod crypto;
pub(crate) mod id;
pub(crate) mod moment;
pub(crate) mod name;
pub(crate) mod tree;
pub(crate) mod zstd;
