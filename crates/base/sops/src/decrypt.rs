//! Decrypts the values of a file, and checks its MAC.

use aes_gcm::aead::consts::U32;
use aes_gcm::aead::{Aead as _, KeyInit as _, Payload};
use aes_gcm::aes::Aes256;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use sha2::{Digest as _, Sha256, Sha512};

use crate::error::SopsError;
use crate::file::{EncryptedFile, Format, VALUE_PREFIX};
use crate::keys::Keys;
use crate::print;

/// The nonces of SOPS have 32 bytes, and not the usual 12.
type Cipher = aes_gcm::AesGcm<Aes256, U32>;

/// A value with the name of its type, such as `str` or `int`.
struct Plain {
    kind: String,
    bytes: Vec<u8>,
}

struct Decryptor {
    cipher: Cipher,
    mac: Sha512,
    is_mac_partial: bool,
}

/// The file's content before it was encrypted, without comments.
pub fn decrypt(content: &[u8], keys: &Keys) -> Result<Vec<u8>, SopsError> {
    let mut file = EncryptedFile::parse(content)?;
    let mut decryptor = Decryptor::new(&file, keys)?;
    let plain = match (file.format, &mut file.entries[..]) {
        // The binary format is JSON with the whole content in one value, which need not be text.
        (Format::Json, [(key, Value::String(data))]) if key == "data" => {
            let plain = decryptor.open(data, "data:")?;
            decryptor.mac.update(&plain.bytes);
            plain.bytes
        }
        (format, entries) => {
            for (key, value) in &mut *entries {
                decryptor.decrypt_tree(value, &format!("{key}:"))?;
            }
            print::document(format, entries).into_bytes()
        }
    };
    let expected = decryptor.open(&file.mac, &file.last_modified)?;
    if expected.bytes != hex::encode_upper(decryptor.mac.finalize()).as_bytes() {
        return Err(SopsError::Modified);
    }
    Ok(plain)
}

impl Decryptor {
    fn new(file: &EncryptedFile, keys: &Keys) -> Result<Self, SopsError> {
        if file.wrapped_keys.is_empty() {
            return Err(SopsError::NoAgeRecipient);
        }
        let key = file
            .wrapped_keys
            .iter()
            .find_map(|wrapped| keys.unwrap_data_key(wrapped));
        let key = key.ok_or_else(|| SopsError::WrongKey {
            public_keys: keys.public(),
        })?;
        let mut mac = Sha512::new();
        if file.is_mac_partial {
            mac.update(Sha256::digest("sops"));
        }
        Ok(Self {
            cipher: Cipher::new(&key.into()),
            mac,
            is_mac_partial: file.is_mac_partial,
        })
    }

    /// The parsers limit the depth of the tree.
    fn decrypt_tree(&mut self, value: &mut Value, path: &str) -> Result<(), SopsError> {
        match value {
            Value::Object(fields) => {
                for (key, field) in fields {
                    self.decrypt_tree(field, &format!("{path}{key}:"))?;
                }
            }
            Value::Array(items) => {
                // A comment in a list is stored as an item, and is not in the MAC.
                items.retain(|item| {
                    !item
                        .as_str()
                        .is_some_and(|text| text.ends_with(",type:comment]"))
                });
                for item in items {
                    self.decrypt_tree(item, path)?;
                }
            }
            Value::String(text) if text.starts_with(VALUE_PREFIX) => {
                let plain = self.open(text, path)?;
                self.mac.update(&plain.bytes);
                *value = plain.into_value().ok_or(SopsError::Malformed)?;
            }
            Value::Null => {}
            _ if self.is_mac_partial => {}
            Value::String(text) => self.mac.update(&*text),
            Value::Bool(true) => self.mac.update("True"),
            Value::Bool(false) => self.mac.update("False"),
            Value::Number(number) => self.mac.update(number.to_string().trim_end_matches(".0")),
        }
        Ok(())
    }

    fn open(&self, text: &str, associated_data: &str) -> Result<Plain, SopsError> {
        let fields = text
            .strip_prefix(VALUE_PREFIX)
            .and_then(|rest| rest.strip_suffix(']'));
        let fields = fields.ok_or(SopsError::Malformed)?;
        let field = |name: &str| {
            fields
                .split(',')
                .find_map(|field| field.strip_prefix(name))
                .ok_or(SopsError::Malformed)
        };
        let bytes = |name: &str| {
            STANDARD
                .decode(field(name)?)
                .map_err(|_| SopsError::Malformed)
        };
        let nonce: [u8; 32] = bytes("iv:")?.try_into().map_err(|_| SopsError::Malformed)?;
        let payload = Payload {
            msg: &[bytes("data:")?, bytes("tag:")?].concat(),
            aad: associated_data.as_bytes(),
        };
        let plain = self.cipher.decrypt(&nonce.into(), payload);
        Ok(Plain {
            kind: field("type:")?.to_owned(),
            bytes: plain.map_err(|_| SopsError::Modified)?,
        })
    }
}

impl Plain {
    fn into_value(self) -> Option<Value> {
        let text = String::from_utf8(self.bytes).ok()?;
        match self.kind.as_str() {
            "int" | "float" => text.parse().ok().map(Value::Number),
            "bool" => Some(Value::Bool(text.eq_ignore_ascii_case("true"))),
            _ => Some(Value::String(text)),
        }
    }
}
