//! Decrypts files that SOPS has encrypted with age keys.
//!
//! Such a file is a tree of values in the dotenv, JSON or YAML format, with metadata under the key `sops`:
//!
//! ```text
//! value      ENC[AES256_GCM,data:…,iv:…,tag:…,type:str]   with its keys, as in `a:b:`, as the associated data
//! sops.age   the data key, encrypted for each recipient
//! sops.mac   the SHA-512 of all plain values in their order, encrypted with `lastmodified` as the associated data
//! ```
//!
//! **Invariants.** Nothing is returned unless the MAC is right. No error has a decrypted value or a key.

mod decrypt;
mod error;
mod file;
mod keys;
mod print;

pub use decrypt::decrypt;
pub use error::SopsError;
pub use file::{encrypted_variables, is_encrypted};
pub use keys::Keys;
