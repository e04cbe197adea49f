//! How a record is laid out in its resource.

use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;
use skep_objects::records::json;

/// The parts of a resource that hold a record.
#[derive(Debug, Default)]
pub struct Content {
    /// Most records are here.
    pub payload: Option<Vec<u8>>,
    /// The resource's labels.
    pub labels: BTreeMap<String, String>,
}

/// Encodes and decodes records of the type `T`.
pub trait Encoding<T> {
    /// Writes the record over the stored content, and preserves unknown fields.
    fn encode(record: &T, content: &mut Content);

    /// The error is a description of the cause.
    fn decode(content: &Content) -> Result<T, String>;
}

/// JSON in the payload. New kinds use this.
#[derive(Debug)]
pub struct Json;

/// No content: the record consists of its name only.
#[derive(Debug)]
pub struct Empty;

impl<T: Serialize + DeserializeOwned> Encoding<T> for Json {
    fn encode(record: &T, content: &mut Content) {
        content.payload = Some(json::encode(record, content.payload.as_deref()).into_bytes());
    }

    fn decode(content: &Content) -> Result<T, String> {
        json::decode(content.payload.as_deref().unwrap_or_default())
    }
}

impl<T: Default> Encoding<T> for Empty {
    fn encode(_: &T, _: &mut Content) {}

    fn decode(_: &Content) -> Result<T, String> {
        Ok(T::default())
    }
}
