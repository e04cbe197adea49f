//! Entry points for the fuzzer only.

use crate::manifest::PushedDocument;
use crate::query::Query;
use crate::range::{asked_part, first_byte};
use crate::route::Route;

/// The target of a request, and the headers that say which part of a blob it is about.
pub fn request(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let (path, rest) = text.split_once('?').unwrap_or((&text, ""));
    let _ = Route::parse(path);
    let _ = Query::parse(rest).get("digest");
    let _ = asked_part(Some(&text), 100);
    let _ = first_byte(&text);
    if let Ok(document) = PushedDocument::parse(bytes, None) {
        let _ = document.record(bytes.len() as u64);
    }
}
