//! SwarmKit's messages within JSON records.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::Message;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A message that is stored as its protobuf encoding, in base64.
#[derive(Debug, Clone, PartialEq)]
pub struct Protobuf<T>(pub T);

impl<T: Message> Serialize for Protobuf<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        STANDARD
            .encode(self.0.encode_to_vec())
            .serialize(serializer)
    }
}

impl<'de, T: Message + Default> Deserialize<'de> for Protobuf<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = STANDARD
            .decode(String::deserialize(deserializer)?)
            .map_err(D::Error::custom)?;
        T::decode(bytes.as_slice())
            .map(Self)
            .map_err(D::Error::custom)
    }
}
