//! JSON records that keep the fields which a newer version has added.
//!
//! Such a field survives in the record and in the objects below it. In an element of a list it survives while that
//! element is unchanged, so a field that must outlast such a change needs a new version of the record.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Decodes a record.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    serde_json::from_slice(bytes).map_err(|error| error.to_string())
}

/// Encodes a record that replaces `stored`, with the fields of `stored` that `T` does not have.
pub fn encode<T: Serialize + DeserializeOwned>(record: &T, stored: Option<&[u8]>) -> String {
    let text = to_text(record);
    let with_unknown = stored.and_then(|stored| {
        let known = to_text(&decode::<T>(stored).ok()?);
        with_unknown_fields(stored, &known, &text)
    });
    with_unknown.unwrap_or(text)
}

fn to_text(record: &impl Serialize) -> String {
    serde_json::to_string(record).expect("records are plain data, with texts as keys")
}

/// `new` with the fields of `stored` that `known` lacks, or `None` if it lacks none.
fn with_unknown_fields(stored: &[u8], known: &str, new: &str) -> Option<String> {
    // The usual case, which needs no parsing: this version wrote the stored record.
    if stored == known.as_bytes() {
        return None;
    }
    let stored: Value = decode(stored).ok()?;
    let known: Value = decode(known.as_bytes()).ok()?;
    if stored == known {
        return None;
    }
    let mut new: Value = decode(new.as_bytes()).ok()?;
    copy_unknown(&stored, &known, &mut new);
    Some(new.to_string())
}

/// `known` is what is left of `stored` after decoding and encoding.
fn copy_unknown(stored: &Value, known: &Value, new: &mut Value) {
    match (stored, known, new) {
        (Value::Object(stored), Value::Object(known), Value::Object(new)) => {
            for (key, value) in stored {
                match (known.get(key), new.get_mut(key)) {
                    (Some(known), Some(new)) => copy_unknown(value, known, new),
                    (None, None) => drop(new.insert(key.clone(), value.clone())),
                    (Some(_), None) | (None, Some(_)) => {}
                }
            }
        }
        (Value::Array(stored), Value::Array(known), Value::Array(new)) => {
            for element in new {
                if let Some((stored, known)) = stored.iter().zip(known).find(|it| it.1 == element) {
                    copy_unknown(stored, known, element);
                }
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::Deserialize;
    use serde_json::json;

    use super::*;

    #[derive(Debug, Default, Serialize, Deserialize)]
    #[serde(default)]
    struct Set {
        epoch: u64,
        primary: Option<Member>,
        members: Vec<Member>,
        labels: BTreeMap<String, String>,
    }

    #[derive(Debug, Default, Serialize, Deserialize)]
    struct Member {
        node: String,
    }

    #[test]
    fn fields_of_a_newer_version_survive_a_change() {
        let stored = json!({
            "epoch": 1, "added": [1], "primary": {"node": "a", "zone": "x"}, "labels": {"gone": "1"},
            "members": [{"node": "a", "zone": "x"}, {"node": "b", "zone": "y"}],
        });
        let stored = stored.to_string().into_bytes();
        let mut set: Set = decode(&stored).unwrap();
        set.epoch = 2;
        set.labels.clear();
        set.members[0].node = "c".to_owned();
        set.members.reverse();
        let expected = json!({
            "epoch": 2, "added": [1], "primary": {"node": "a", "zone": "x"}, "labels": {},
            "members": [{"node": "b", "zone": "y"}, {"node": "c"}],
        });
        assert_eq!(decode(encode(&set, Some(&stored)).as_bytes()), Ok(expected));
    }

    #[test]
    fn a_record_without_such_fields_keeps_its_bytes() {
        let first = encode(&Set::default(), None);
        assert_eq!(
            first,
            r#"{"epoch":0,"primary":null,"members":[],"labels":{}}"#
        );
        assert_eq!(encode(&Set::default(), Some(first.as_bytes())), first);
    }
}
