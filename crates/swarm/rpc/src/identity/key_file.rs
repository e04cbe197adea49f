//! The format of a node's key file.
//!
//! ```text
//! -----BEGIN PRIVATE KEY-----             PKCS#8; ENCRYPTED PRIVATE KEY where managers lock themselves
//! …                                       (PBES2; the passphrase is the unlock key as it is printed)
//! -----END PRIVATE KEY-----
//! -----BEGIN SKEP KEY HEADERS-----        behind it, since other programs open no key with headers
//! kek-version: 12
//! raft-dek: …
//! -----END SKEP KEY HEADERS-----
//! ```
//!
//! skep's first release wrote the headers into the key's own block, and an encrypted key as a
//! sealed record. Such files are read, and written again in the new form.
//!
//! dockerd has the headers in the key's own block too, and the 32 bytes of the unlock key as the passphrase. Its files are
//! read, and written for a node that goes back to it.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use pkcs8::EncryptedPrivateKeyInfoOwned;
use pkcs8::der::asn1::OctetString;
use pkcs8::der::{Decode, Encode};
use pkcs8::pkcs5::pbes2::{self, Kdf, Pbkdf2Prf};
use prost::Message;
use rand::Rng;
use skep_objects::swarmkit::MaybeEncryptedRecord;

use super::kek::{Kek, KekError};
use super::keys::NodeKey;

const LABEL_PLAIN: &str = "PRIVATE KEY";
const LABEL_ENCRYPTED: &str = "ENCRYPTED PRIVATE KEY";
const LABEL_HEADERS: &str = "SKEP KEY HEADERS";
/// The label of an encrypted key from skep's first release.
const LABEL_SEALED: &str = "SKEP SEALED PRIVATE KEY";
const KEK_VERSION: &str = "kek-version";
/// openssl's default. More is unnecessary, because the passphrase is 32 random bytes.
const ITERATIONS: u32 = 2048;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyHeaders {
    /// The version of the cluster object that the KEK belongs to.
    pub kek_version: u64,
    /// All other headers by name, as in the file.
    pub others: BTreeMap<String, String>,
}

impl KeyHeaders {
    /// Decrypts the header of this name.
    pub fn open(&self, name: &str, kek: Option<&Kek>) -> Option<Result<Vec<u8>, KekError>> {
        let record = decode_record(self.others.get(name)?);
        Some(
            record
                .ok_or(KekError::Malformed)
                .and_then(|record| Kek::open(kek, &record)),
        )
    }

    /// Encrypts a value and sets it as the header of this name.
    pub fn seal(&mut self, name: &str, kek: Option<&Kek>, plain: &[u8]) {
        let record = Kek::seal(kek, plain).encode_to_vec();
        self.others.insert(name.to_owned(), STANDARD.encode(record));
    }

    fn print(&self) -> String {
        let mut lines = format!("{KEK_VERSION}: {}\n", self.kek_version);
        for (name, value) in &self.others {
            lines.push_str(&format!("{name}: {value}\n"));
        }
        lines
    }

    fn add(&mut self, line: &str) -> Option<()> {
        match line.split_once(": ")? {
            (KEK_VERSION, version) => self.kek_version = version.parse().ok()?,
            (name, value) => {
                self.others.insert(name.to_owned(), value.to_owned());
            }
        }
        Some(())
    }
}

fn decode_record(text: &str) -> Option<MaybeEncryptedRecord> {
    MaybeEncryptedRecord::decode(STANDARD.decode(text).ok()?.as_slice()).ok()
}

pub(super) struct KeyFile {
    pub(super) headers: KeyHeaders,
    body: Body,
}

/// The key as it is in the file.
enum Body {
    Plain(Vec<u8>),
    Encrypted(Vec<u8>),
    Sealed(MaybeEncryptedRecord),
}

impl KeyFile {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut headers = KeyHeaders::default();
        let (mut key_label, mut base64) = (None, String::new());
        let mut label = "";
        for line in text.lines() {
            if let Some(begun) = line.strip_prefix("-----BEGIN ") {
                label = begun.strip_suffix("-----")?;
                key_label = key_label.or(Some(label));
            } else if line.starts_with("-----END ") {
                label = "";
            } else if line.contains(": ") {
                headers.add(line)?;
            } else if !label.is_empty() && Some(label) == key_label {
                base64.push_str(line.trim());
            }
        }
        let bytes = STANDARD.decode(base64).ok()?;
        let body = match key_label? {
            LABEL_PLAIN => Body::Plain(bytes),
            LABEL_ENCRYPTED => Body::Encrypted(bytes),
            LABEL_SEALED => Body::Sealed(MaybeEncryptedRecord::decode(bytes.as_slice()).ok()?),
            _ => return None,
        };
        Some(Self { headers, body })
    }

    pub(super) fn print(headers: &KeyHeaders, key: &NodeKey, kek: Option<&Kek>) -> String {
        let passphrase = kek.map(Kek::to_string);
        let prf = Pbkdf2Prf::HmacWithSha256;
        let key = key_block(key, passphrase.as_ref().map(String::as_bytes), prf, "");
        let headers = headers.print();
        format!("{key}-----BEGIN {LABEL_HEADERS}-----\n{headers}-----END {LABEL_HEADERS}-----\n")
    }

    /// The same as dockerd writes and reads it.
    pub(super) fn print_for_dockerd(
        headers: &KeyHeaders,
        key: &NodeKey,
        kek: Option<&Kek>,
    ) -> String {
        let passphrase = kek.map(|kek| &kek.as_bytes()[..]);
        let headers = format!("{}\n", headers.print());
        key_block(key, passphrase, Pbkdf2Prf::HmacWithSha1, &headers)
    }

    /// Whether a KEK is required to read the key.
    pub(super) fn is_locked(&self) -> bool {
        match &self.body {
            Body::Plain(_) => false,
            Body::Encrypted(_) => true,
            Body::Sealed(record) => Kek::open(None, record).is_err(),
        }
    }

    /// Returns the key as PKCS#8 DER.
    pub(super) fn open(&self, kek: Option<&Kek>) -> Result<Vec<u8>, KekError> {
        match &self.body {
            Body::Plain(der) => Ok(der.clone()),
            Body::Encrypted(info) => decrypt(info, kek.ok_or(KekError::Locked)?),
            Body::Sealed(record) => Kek::open(kek, record),
        }
    }
}

/// The key's block, encrypted if there is a passphrase.
fn key_block(key: &NodeKey, passphrase: Option<&[u8]>, prf: Pbkdf2Prf, headers: &str) -> String {
    match passphrase {
        None => block(LABEL_PLAIN, headers, key.pkcs8_der()),
        Some(passphrase) => {
            let encrypted = encrypt(key.pkcs8_der(), passphrase, prf);
            block(LABEL_ENCRYPTED, headers, &encrypted)
        }
    }
}

fn block(label: &str, headers: &str, bytes: &[u8]) -> String {
    let mut out = format!("-----BEGIN {label}-----\n{headers}");
    for line in STANDARD.encode(bytes).as_bytes().chunks(64) {
        out.extend(line.iter().map(|b| char::from(*b)));
        out.push('\n');
    }
    out.push_str(&format!("-----END {label}-----\n"));
    out
}

/// Encrypts a key as `EncryptedPrivateKeyInfo` (RFC 5958).
fn encrypt(der: &[u8], passphrase: &[u8], prf: Pbkdf2Prf) -> Vec<u8> {
    let (mut salt, mut iv) = ([0; 16], [0; 16]);
    rand::rng().fill_bytes(&mut salt);
    rand::rng().fill_bytes(&mut iv);
    let info = || {
        let params = pbes2::Parameters::generate_pbkdf2_sha256_aes256cbc(ITERATIONS, &salt, iv);
        let mut params = params.ok()?;
        if let Kdf::Pbkdf2(derivation) = &mut params.kdf {
            derivation.prf = prf;
        }
        let encrypted_data = params.encrypt(passphrase, der).ok()?;
        let info = EncryptedPrivateKeyInfoOwned {
            encryption_algorithm: params.into(),
            encrypted_data: OctetString::new(encrypted_data).ok()?,
        };
        info.to_der().ok()
    };
    info().expect("these settings are valid, and a key is short")
}

fn decrypt(info: &[u8], kek: &Kek) -> Result<Vec<u8>, KekError> {
    let info = EncryptedPrivateKeyInfoOwned::from_der(info).map_err(|_| KekError::Malformed)?;
    let printed = kek.to_string();
    // One in 256 wrong keys decrypts to something, but not to a valid key.
    let mut opened = [printed.as_bytes(), &kek.as_bytes()[..]]
        .into_iter()
        .filter_map(|passphrase| info.decrypt(passphrase).ok());
    let key = opened.next().ok_or(KekError::Wrong)?;
    Ok(key.as_bytes().to_vec())
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::process::{Command, Stdio};

    use super::*;

    /// A key file as skep's first release wrote it.
    fn first_release(headers: &str, key: &NodeKey, kek: Option<&Kek>) -> String {
        let (label, body) = match kek {
            None => (LABEL_PLAIN, key.pkcs8_der().to_vec()),
            Some(_) => {
                let record = Kek::seal(kek, key.pkcs8_der());
                (LABEL_SEALED, record.encode_to_vec())
            }
        };
        let begin = format!("-----BEGIN {label}-----\n");
        block(label, "", &body).replace(&begin, &format!("{begin}{headers}\n"))
    }

    #[test]
    fn files_of_the_first_release_are_read() {
        let key = NodeKey::generate().unwrap();
        let headers = "kek-version: 7\nraft-dek: abc=\n";
        for kek in [None, Some(Kek::generate())] {
            let text = first_release(headers, &key, kek.as_ref());
            let file = KeyFile::parse(&text).unwrap();
            assert_eq!(file.is_locked(), kek.is_some());
            assert_eq!(file.open(kek.as_ref()).unwrap(), key.pkcs8_der());
            assert_eq!(file.headers.kek_version, 7);
            assert_eq!(file.headers.others["raft-dek"], "abc=");
        }
    }

    #[test]
    fn only_the_right_key_opens_an_encrypted_one() {
        let (key, kek) = (NodeKey::generate().unwrap(), Kek::generate());
        let text = KeyFile::print(&KeyHeaders::default(), &key, Some(&kek));
        assert!(text.starts_with("-----BEGIN ENCRYPTED PRIVATE KEY-----\n"));
        let file = KeyFile::parse(&text).unwrap();
        assert_eq!(file.open(Some(&kek)).unwrap(), key.pkcs8_der());
        assert!(matches!(file.open(None), Err(KekError::Locked)));
        for _ in 0..20 {
            let other = file.open(Some(&Kek::generate()));
            assert!(matches!(other, Err(KekError::Wrong)));
        }
    }

    #[test]
    fn a_key_goes_to_dockerd_and_comes_back() {
        let (key, kek) = (NodeKey::generate().unwrap(), Kek::generate());
        let mut headers = KeyHeaders::default();
        for kek in [None, Some(&kek)] {
            headers.seal("raft-dek", kek, b"dek");
            let text = KeyFile::print_for_dockerd(&headers, &key, kek);
            let blocks = text.matches("-----BEGIN ").count();
            assert_eq!((blocks, text.lines().nth(1)), (1, Some("kek-version: 0")));
            let file = KeyFile::parse(&text).unwrap();
            assert_eq!(file.headers, headers);
            assert_eq!(file.is_locked(), kek.is_some());
            assert_eq!(file.open(kek).unwrap(), key.pkcs8_der());
        }
    }

    #[test]
    fn a_key_that_dockerd_has_locked_is_opened() {
        let text = include_str!("../../tests/golden/dockerd-locked.key");
        let kek = include_str!("../../tests/golden/dockerd-unlock-key");
        let file = KeyFile::parse(text).unwrap();
        assert!(matches!(file.open(None), Err(KekError::Locked)));
        let kek = Kek::parse(kek).unwrap();
        assert!(NodeKey::from_pkcs8(file.open(Some(&kek)).unwrap()).is_ok());
        let dek = file.headers.open("raft-dek", Some(&kek)).unwrap().unwrap();
        assert_eq!(dek.len(), 32);
    }

    #[test]
    fn openssl_reads_the_key_with_the_unlock_key() {
        let (key, kek) = (NodeKey::generate().unwrap(), Kek::generate());
        let headers = KeyHeaders {
            kek_version: 3,
            ..Default::default()
        };
        for kek in [None, Some(kek)] {
            let text = KeyFile::print(&headers, &key, kek.as_ref());
            let pass = kek.as_ref().map(Kek::to_string).unwrap_or_default();
            let mut openssl = Command::new("openssl")
                .args(["pkey", "-pubout", "-outform", "DER", "-passin"])
                .arg(format!("pass:{pass}"))
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();
            let mut input = openssl.stdin.take().unwrap();
            input.write_all(text.as_bytes()).unwrap();
            drop(input);
            let output = openssl.wait_with_output().unwrap();
            assert!(output.status.success());
            assert_eq!(output.stdout, key.public_key_der());
        }
    }
}
