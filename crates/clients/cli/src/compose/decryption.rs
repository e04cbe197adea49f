//! Decrypts the SOPS files that a stack file names, and keeps their values out of everything but secrets.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use skep_objects::secret_variables::PREFIX;
use skep_objects::stack::{relative, shown};
use skep_sops::Keys;

use crate::error::CliError;

/// The keys of one load, and what it has done with them.
pub(super) struct Decryption {
    keys: Keys,
    stack: String,
    /// The project's directory.
    dir: PathBuf,
    /// The values of variables, by the names of their secrets.
    secrets: Mutex<BTreeMap<String, String>>,
    /// The first variable of an encrypted file that was used in a substitution.
    misused: Mutex<Option<String>>,
}

impl std::fmt::Debug for Decryption {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.keys.fmt(f)
    }
}

impl Decryption {
    pub(super) fn new(keys: Keys, stack: &str, dir: &Path) -> Self {
        Self {
            keys,
            stack: stack.to_owned(),
            dir: dir.to_owned(),
            secrets: Mutex::default(),
            misused: Mutex::default(),
        }
    }

    pub(super) fn decrypt(&self, path: &Path, content: &[u8]) -> Result<Vec<u8>, CliError> {
        skep_sops::decrypt(content, &self.keys).map_err(|error| {
            CliError::new(format!(
                "{} cannot be decrypted: {error}",
                shown(&relative(&self.dir, path))
            ))
        })
    }

    /// Keeps a variable's value for a secret, whose name is the same in every checkout. Returns the `secret://` reference.
    pub(super) fn hide(&self, path: &Path, variable: &str, value: String) -> String {
        let stack = &self.stack;
        let hash = Sha256::digest(format!(
            "{stack}/{}/{variable}",
            relative(&self.dir, path).display()
        ));
        // A secret's name has at most 64 characters with the number of its version.
        let readable = format!("{stack:.20}_{variable:.24}").replace(
            |letter: char| !letter.is_ascii_alphanumeric() && letter != '_',
            "-",
        );
        let name = format!(
            "{}-{}",
            readable.trim_start_matches(['-', '_']),
            hex::encode(&hash[..5])
        );
        let reference = format!("{PREFIX}{name}");
        self.secrets.lock().insert(name, value);
        reference
    }

    /// The name and the content of the secret that a reference of [`Self::hide`] names.
    pub(super) fn secret(&self, reference: &str) -> Option<(String, String)> {
        let name = reference.strip_prefix(PREFIX)?;
        // The node drops one final line end, and a secret cannot be empty.
        let content = format!("{}\n", self.secrets.lock().get(name)?);
        Some((name.to_owned(), content))
    }

    pub(super) fn note_misuse(&self, variable: &str) {
        self.misused
            .lock()
            .get_or_insert_with(|| variable.to_owned());
    }

    pub(super) fn refuse_misuse(&self) -> Result<(), CliError> {
        match &*self.misused.lock() {
            Some(name) => Err(CliError::new(format!(
                "variable {name} is in an encrypted file, so it cannot be substituted: viewers could read it in the service's spec. \
                 Give the service the file as its env_file, with the whole value in it"
            ))),
            None => Ok(()),
        }
    }
}
