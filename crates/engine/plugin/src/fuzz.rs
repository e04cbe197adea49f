//! Entry points for the fuzzer only.

use bytes::BytesMut;

use crate::log::next_entry;

/// What a log plugin reads back.
pub fn log_entries(bytes: &[u8]) {
    let mut read = BytesMut::from(bytes);
    while let Ok(Some(_)) = next_entry(&mut read) {}
}

/// A plugin's `.json` file.
pub fn definition(bytes: &[u8]) {
    let _ = crate::discovery::definition(bytes);
}
