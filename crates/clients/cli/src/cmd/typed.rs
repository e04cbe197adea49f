//! Responses as the API's types, for code that decides something. A spec that is sent back stays JSON, because decoding
//! drops the fields of newer daemons.

use serde::de::DeserializeOwned;
use serde_json::Value;
use skep_client::Client;
use skep_objects::api::decode::from_value;

use crate::error::CliError;

pub(super) async fn get<T: DeserializeOwned>(client: &Client, path: &str) -> Result<T, CliError> {
    decode(client.get(path).await?)
}

pub(super) fn decode<T: DeserializeOwned>(response: Value) -> Result<T, CliError> {
    from_value(response).map_err(|error| CliError::new(format!("decode the response: {error}")))
}
