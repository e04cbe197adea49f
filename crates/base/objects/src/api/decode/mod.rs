//! Decodes JSON as Go's `encoding/json` does: keys match whatever their case, the last of several
//! equal keys wins, unknown keys are ignored and `null` leaves the zero value.
//!
//! Works on types with derived `Deserialize` and `#[serde(default)]`. `#[serde(flatten)]` and
//! `#[serde(untagged)]` buffer their content before the field names are known, so they see keys as
//! sent: do not use them in body types.

mod case_folded;
mod syntax;

use self::case_folded::CaseFoldedValue;
use serde::de::{self, DeserializeOwned};
use serde_json::{Error, Value};

/// Why a body could not be decoded. The texts are those the engine answers with.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    #[error("invalid JSON: got EOF while reading request body")]
    Empty,
    /// Not JSON, or JSON of another shape.
    #[error("invalid JSON: {0}")]
    Invalid(String),
    /// More than one value.
    #[error("unexpected content after JSON")]
    Trailing,
}

/// Decodes `body` with Go's rules.
pub fn from_json<T: DeserializeOwned>(body: &[u8]) -> Result<T, DecodeError> {
    if body.iter().all(u8::is_ascii_whitespace) {
        return Err(DecodeError::Empty);
    }
    // Invalid UTF-8 is replaced within strings, and reported elsewhere.
    let text = String::from_utf8_lossy(body);
    let mut values = serde_json::Deserializer::from_str(&text).into_iter::<Value>();
    let value = match values.next() {
        Some(Ok(value)) => value,
        Some(Err(error)) => {
            let fault = syntax::fault(body).unwrap_or_else(|| error.to_string());
            return Err(DecodeError::Invalid(fault));
        }
        None => return Err(DecodeError::Empty),
    };
    let rest = text.as_bytes().get(values.byte_offset()..);
    let mut rest = rest
        .unwrap_or_default()
        .iter()
        .filter(|b| !b.is_ascii_whitespace());
    // Go's decoder treats a closing bracket as the end of an enclosing value.
    if rest.next().is_some_and(|byte| !matches!(byte, b']' | b'}')) {
        return Err(DecodeError::Trailing);
    }
    from_value(value).map_err(|error| DecodeError::Invalid(error.to_string()))
}

/// Decodes an already parsed value with Go's rules.
pub fn from_value<T: DeserializeOwned>(value: Value) -> Result<T, Error> {
    T::deserialize(CaseFoldedValue(value, &FieldPath::default()))
}

/// The location of a value in Go's form: the struct and the fields that lead to the value.
#[derive(Debug, Clone, Copy, Default)]
struct FieldPath<'p> {
    outer: Option<&'p FieldPath<'p>>,
    structure: &'static str,
    field: &'static str,
}

impl FieldPath<'_> {
    fn path(&self) -> String {
        match self
            .outer
            .map(FieldPath::path)
            .filter(|path| !path.is_empty())
        {
            Some(path) => format!("{path}.{}", self.field),
            None => self.field.to_owned(),
        }
    }

    /// A value of another type than the field's.
    fn mismatch(&self, got: &str, wanted: &str) -> Error {
        let place = match self.structure {
            "" => "value".to_owned(),
            structure => format!("struct field {structure}.{}", self.path()),
        };
        de::Error::custom(format!(
            "json: cannot unmarshal {got} into Go {place} of type {wanted}"
        ))
    }
}

fn kind_of(value: &Value) -> String {
    match value {
        Value::Null => "null".to_owned(),
        Value::Bool(_) => "bool".to_owned(),
        Value::Number(_) => "number".to_owned(),
        Value::String(_) => "string".to_owned(),
        Value::Array(_) => "array".to_owned(),
        Value::Object(_) => "object".to_owned(),
    }
}

#[cfg(test)]
mod tests;
