//! Implements `!reset` and `!override`, with which a later file or an extending service removes or
//! replaces earlier values.

use serde_json::Value;

/// A tagged value in a file.
#[derive(Debug, Clone)]
pub(super) struct MergeTag {
    path: Vec<String>,
    resets: bool,
}

impl MergeTag {
    /// `None` if the tag is not one of the specification's.
    pub(super) fn of(tag: &str, path: &[String]) -> Option<Self> {
        let resets = tag == "!reset";
        (resets || tag == "!override").then(|| Self {
            path: path.to_vec(),
            resets,
        })
    }
}

/// Removes the earlier values of all tagged places.
pub(super) fn remove_tagged(base: &mut Value, tags: &[MergeTag]) {
    tags.iter().for_each(|tag| remove(base, &tag.path));
}

/// Removes places with `!reset` from the merged file.
pub(super) fn remove_reset(whole: &mut Value, tags: &[MergeTag]) {
    let resets = tags.iter().filter(|tag| tag.resets);
    resets.for_each(|tag| remove(whole, &tag.path));
}

fn remove(value: &mut Value, path: &[String]) {
    match path {
        [last] => {
            if let Value::Object(map) = value {
                map.shift_remove(last);
            }
        }
        [first, rest @ ..] => {
            if let Some(inner) = value.get_mut(first) {
                remove(inner, rest);
            }
        }
        [] => {}
    }
}
