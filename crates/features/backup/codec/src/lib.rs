//! Chunking, compression and encryption in restic's format: the code that handles every byte of a backup.
//!
//! It is a separate crate so that development builds optimise only this part of `skep-restic`.

pub mod base64_bytes;
pub mod chunker;
pub mod crypto;
pub mod zstd;
