//! The user's keys for `--sops`, and warnings of encrypted files that are deployed as they are.

use std::path::PathBuf;

use base64::Engine as _;
use skep_sops::{Keys, is_encrypted};

use crate::caller;
use crate::cmd::objects::text;
use crate::compose::Stack;
use crate::error::CliError;
use crate::json::elements;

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

pub(super) fn warnings(stack: &Stack) -> Vec<String> {
    let mut encrypted = Vec::new();
    for body in stack.secrets.iter().chain(&stack.configs) {
        let content = base64::engine::general_purpose::STANDARD.decode(text(body, "/Data"));
        if content.is_ok_and(|content| is_encrypted(&content)) {
            encrypted.push(format!(
                "WARNING: {} is encrypted, and is deployed as it is: add --sops",
                text(body, "/Name")
            ));
        }
    }
    for spec in &stack.services {
        let mut variables = elements(&spec["TaskTemplate"]["ContainerSpec"]["Env"]);
        if variables.any(|entry| is_encrypted(text(entry, "").as_bytes())) {
            encrypted.push(format!(
                "WARNING: {} gets encrypted variables as they are: add --sops",
                text(spec, "/Name")
            ));
        }
    }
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
