//! The user's keys for `--sops`, and the refusal of ciphertext that would be deployed as it is.

use std::path::PathBuf;

use base64::Engine as _;
use serde_json::Value;
use skep_sops::{Keys, is_encrypted};

use crate::caller;
use crate::cmd::objects::text;
use crate::compose::Stack;
use crate::error::CliError;

/// From the places where the program `sops` looks for them.
pub(super) fn users_keys() -> Result<Keys, CliError> {
    let home = caller::env("HOME").map(PathBuf::from);
    let config_dirs = [
        caller::env("XDG_CONFIG_HOME").map(PathBuf::from),
        home.as_ref().map(|home| home.join(".config")),
        home.as_ref()
            .map(|home| home.join("Library/Application Support")),
    ];
    let mut files = Vec::from_iter(
        config_dirs
            .into_iter()
            .flatten()
            .map(|dir| dir.join("sops/age/keys.txt")),
    );
    files.extend(caller::env("SOPS_AGE_KEY_FILE").map(PathBuf::from));
    let mut texts = Vec::from_iter(caller::env("SOPS_AGE_KEY"));
    texts.extend(
        files
            .iter()
            .filter_map(|file| String::from_utf8(caller::read_file(file).ok()?).ok()),
    );
    Keys::parse(&texts.join("\n")).map_err(|_| {
        CliError::new("--sops needs an age key in SOPS_AGE_KEY, in the file SOPS_AGE_KEY_FILE, or in ~/.config/sops/age/keys.txt")
    })
}

/// A new database would take the ciphertext, which is public, as its password.
pub(super) fn refuse_ciphertext(stack: &Stack) -> Result<(), CliError> {
    let is_encrypted_file = |body: &&Value| {
        let content = base64::engine::general_purpose::STANDARD.decode(text(body, "/Data"));
        content.is_ok_and(|content| is_encrypted(&content))
    };
    let has_ciphertext = |spec: &&Value| is_encrypted(spec.to_string().as_bytes());
    let mut files = stack.secrets.iter().chain(&stack.configs);
    let found = files
        .find(is_encrypted_file)
        .or_else(|| stack.services.iter().find(has_ciphertext));
    let Some(object) = found else {
        return Ok(());
    };
    Err(CliError::new(format!(
        "{} would get a value that SOPS has encrypted. On the command line, --sops decrypts it, and --sops=false keeps it encrypted",
        text(object, "/Name")
    )))
}

/// For encrypted files that are mounted. The application may decrypt them itself.
pub(super) fn warnings(stack: &Stack) -> Vec<String> {
    let mut encrypted = Vec::new();
    for path in &stack.project_paths {
        // Opening a pipe would block.
        if std::path::Path::new(path).is_file()
            && caller::read_file(path).is_ok_and(|content| is_encrypted(&content))
        {
            encrypted.push(format!(
                "WARNING: {path} is mounted without being decrypted: only secrets and env files are"
            ));
        }
    }
    encrypted
}
