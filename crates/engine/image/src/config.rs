//! The image config: what an image says about running it, its layers and its history.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use skep_objects::api::decode;
use skep_objects::platform::Platform;

use super::ImageError;

/// An image's config blob. Fields that skep does not use are kept as they are in the blob itself.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ImageConfig {
    /// RFC 3339, as the builder wrote it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created: Option<String>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub author: String,
    /// Go's name of the architecture, such as `amd64`.
    #[serde(default)]
    pub architecture: String,
    /// Go's name of the variant of the architecture, such as `v7`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub variant: String,
    #[serde(default)]
    pub os: String,
    /// The configuration, as the exact bytes that its digest covers.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub comment: String,
    /// The version of the engine that made it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub docker_version: String,
    /// How to run it: Docker's container config in JSON (`Env`, `Cmd`, `Entrypoint`, ...).
    #[serde(default)]
    pub config: Option<Map<String, Value>>,
    /// The layers, lowest first.
    pub rootfs: RootFs,
    /// How it was built, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub history: Vec<HistoryEntry>,
}

/// The layers of an image.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RootFs {
    /// Always `layers`.
    #[serde(rename = "type", default)]
    pub kind: String,
    /// Digests of the uncompressed layers, lowest first.
    #[serde(default)]
    pub diff_ids: Vec<String>,
}

impl Default for RootFs {
    fn default() -> Self {
        Self {
            kind: "layers".to_owned(),
            diff_ids: Vec::new(),
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryEntry {
    /// RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created: Option<String>,
    /// The command of the step.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub created_by: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub author: String,
    /// Words about the step.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub comment: String,
    /// Whether the step added no layer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub empty_layer: bool,
}

impl ImageConfig {
    /// Decodes a config blob and checks what the rest of skep relies on. A field that is `null` counts as
    /// none: Go writes lists without entries so.
    pub fn decode(blob: &[u8]) -> Result<Self, ImageError> {
        let config: Self =
            decode::from_json(blob).map_err(|error| ImageError::invalid("image config", error))?;
        if let Some(bad) = config
            .rootfs
            .diff_ids
            .iter()
            .find(|id| !skep_objects::reference::is_digest(id))
        {
            return Err(ImageError::invalid(
                "image config",
                format!("layer id {bad:?} is not a sha256 digest"),
            ));
        }
        Ok(config)
    }

    /// Its labels; none where the configuration has no such field.
    pub fn labels(&self) -> Option<BTreeMap<String, String>> {
        let labels = self.config.as_ref()?.get("Labels")?.as_object()?;
        let pair = |(key, value): (&String, &Value)| {
            (key.clone(), value.as_str().unwrap_or_default().to_owned())
        };
        Some(labels.iter().map(pair).collect())
    }

    /// What it runs on. What the image does not say of itself, it is taken to be.
    pub fn platform(&self) -> Platform {
        let host = Platform::host();
        let architecture = match self.architecture.as_str() {
            "" => &host.architecture,
            own => own,
        };
        Platform::new(&self.os, architecture, &self.variant)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn null_is_the_same_as_a_missing_field() {
        let decoded = |text: &str| ImageConfig::decode(text.as_bytes());
        let all = r#"{"created":null,"author":null,"architecture":null,"variant":null,"os":null,
            "comment":null,"docker_version":null,"config":null,"history":[null,
            {"created":null,"created_by":null,"author":null,"comment":null,"empty_layer":null}],
            "rootfs":{"type":null,"diff_ids":null}}"#;
        let config = decoded(all).unwrap();
        assert_eq!(config.history.len(), 2);
        assert_eq!(config.rootfs.diff_ids, [""; 0]);
        assert_eq!(config.platform(), Platform::host());
        let config =
            decoded(r#"{"config":{"Env":null,"Labels":{"a":"b"}},"history":null,"rootfs":{}}"#);
        let config = config.unwrap();
        assert_eq!(config.labels().unwrap()["a"], "b");
        assert!(config.config.unwrap()["Env"].is_null());
        assert!(decoded(r#"{"os":"linux"}"#).is_err(), "an image has a root");
    }
}
