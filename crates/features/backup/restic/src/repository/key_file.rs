//! The repository's master key, encrypted with a key that is derived from the password.

use serde::{Deserialize, Serialize};
use skep_restic_codec::base64_bytes;
use skep_restic_codec::crypto::{CryptoKey, random};

use crate::format::timestamp::Timestamp;

/// Each password guess costs 32 MB and a tenth of a second.
const COST: u32 = 1 << 15;
/// Higher than any real key file needs. Without a limit, a file could exhaust memory.
const MAX_MEMORY: u64 = 1 << 30;

#[derive(Serialize, Deserialize)]
struct KeyFile {
    created: Timestamp,
    #[serde(default)]
    username: String,
    #[serde(default)]
    hostname: String,
    kdf: String,
    #[serde(rename = "N")]
    cost: u32,
    r: u32,
    p: u32,
    #[serde(with = "base64_bytes")]
    salt: Vec<u8>,
    #[serde(with = "base64_bytes")]
    data: Vec<u8>,
}

fn key_of(password: &str, file: &KeyFile) -> Option<CryptoKey> {
    let memory = u64::from(file.cost) * u64::from(file.r) * 128;
    if file.kdf != "scrypt" || !file.cost.is_power_of_two() || memory > MAX_MEMORY || file.p > 16 {
        return None;
    }
    let log = u8::try_from(file.cost.ilog2()).ok()?;
    let params = scrypt::Params::new(log, file.r, file.p).ok()?;
    let mut bytes = [0; 64];
    scrypt::scrypt(password.as_bytes(), &file.salt, &params, &mut bytes).ok()?;
    Some(CryptoKey::of(&bytes))
}

pub(super) fn encrypt(key: &CryptoKey, password: &str) -> Vec<u8> {
    let mut file = KeyFile {
        created: Timestamp::now(),
        username: "root".to_owned(),
        hostname: crate::host_name(),
        kdf: "scrypt".to_owned(),
        cost: COST,
        r: 8,
        p: 1,
        salt: random::<64>().to_vec(),
        data: Vec::new(),
    };
    let text = serde_json::to_vec(key).unwrap_or_default();
    if let Some(by_password) = key_of(password, &file) {
        file.data = by_password.encrypt(&text);
    }
    serde_json::to_vec(&file).unwrap_or_default()
}

/// The key, if the file is one and this is its password.
pub(super) fn decrypt(file: &[u8], password: &str) -> Option<CryptoKey> {
    let file: KeyFile = serde_json::from_slice(file).ok()?;
    let text = key_of(password, &file)?.decrypt(&file.data).ok()?;
    serde_json::from_slice(&text).ok()
}
