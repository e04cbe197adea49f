//! Recognises an encrypted file by its content, and separates its values from its metadata.

use serde_json::{Map, Value};

use crate::error::SopsError;

pub(crate) const VALUE_PREFIX: &str = "ENC[AES256_GCM,";
/// The dotenv format has its metadata in variables that begin with this.
const METADATA_PREFIX: &str = "sops_";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    Dotenv,
    Json,
    Yaml,
}

#[derive(Debug)]
pub(crate) struct EncryptedFile {
    pub format: Format,
    /// The top-level keys with their values. A dotenv file may repeat a name.
    pub entries: Vec<(String, Value)>,
    /// The data key for each age recipient, as armored text.
    pub wrapped_keys: Vec<String>,
    pub mac: String,
    pub last_modified: String,
    /// The MAC leaves out the values that are not encrypted.
    pub is_mac_partial: bool,
}

/// Whether SOPS has written this. It is also true for a damaged file and an unsupported format, so that their
/// ciphertext is never taken for a secret.
#[must_use]
pub fn is_encrypted(content: &[u8]) -> bool {
    let text = String::from_utf8_lossy(content);
    text.match_indices(VALUE_PREFIX)
        .any(|(at, _)| text[at + VALUE_PREFIX.len()..].starts_with("data:"))
}

/// The names in an encrypted dotenv file, which need no key.
#[must_use]
pub fn encrypted_variables(content: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(content);
    let names = variables(&text).map(|(name, _)| name.trim_start_matches("export ").trim());
    names
        .filter(|name| !name.starts_with(METADATA_PREFIX))
        .map(str::to_owned)
        .collect()
}

impl EncryptedFile {
    pub(crate) fn parse(content: &[u8]) -> Result<Self, SopsError> {
        let text = str::from_utf8(content).map_err(|_| SopsError::Malformed)?;
        let text = text.trim_start_matches('\u{feff}');
        if variables(text).any(|(name, _)| name == "sops_mac") {
            return Ok(Self::of_dotenv(text));
        }
        let (format, document) = match serde_json::from_str(text) {
            Ok(document) => (Format::Json, document),
            // The reader would return only the first of several documents.
            Err(_) if text.contains("\n---") => return Err(SopsError::Malformed),
            Err(_) => (
                Format::Yaml,
                skep_yaml::read(text)
                    .map_err(|_| SopsError::Malformed)?
                    .value,
            ),
        };
        match document {
            Value::Object(document) => Self::of_document(format, document),
            _ => Err(SopsError::Malformed),
        }
    }

    fn of_document(format: Format, mut document: Map<String, Value>) -> Result<Self, SopsError> {
        let metadata = document.shift_remove("sops").ok_or(SopsError::Malformed)?;
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let recipients = metadata["age"].as_array().into_iter().flatten();
        Ok(Self {
            format,
            entries: document.into_iter().collect(),
            wrapped_keys: recipients
                .filter_map(|recipient| text(&recipient["enc"]))
                .collect(),
            mac: text(&metadata["mac"]).ok_or(SopsError::Malformed)?,
            last_modified: text(&metadata["lastmodified"]).ok_or(SopsError::Malformed)?,
            is_mac_partial: metadata["mac_only_encrypted"] == true,
        })
    }

    fn of_dotenv(text: &str) -> Self {
        let mut file = Self {
            format: Format::Dotenv,
            entries: Vec::new(),
            wrapped_keys: Vec::new(),
            mac: String::new(),
            last_modified: String::new(),
            is_mac_partial: false,
        };
        for (name, value) in variables(text) {
            let value = value.replace("\\n", "\n");
            match name.strip_prefix(METADATA_PREFIX) {
                None => file.entries.push((name.to_owned(), value.into())),
                Some("mac") => file.mac = value,
                Some("lastmodified") => file.last_modified = value,
                Some("mac_only_encrypted") => file.is_mac_partial = value == "true",
                Some(key) if key.starts_with("age__") && key.ends_with("__map_enc") => {
                    file.wrapped_keys.push(value)
                }
                Some(_) => {}
            }
        }
        file
    }
}

fn variables(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines.filter_map(|line| line.split_once('='))
}
