//! Backup destinations, as users write them. restic's `-r` syntax is accepted too, so that one text works for both.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use skep_objects::backup_destination::parse;
pub(crate) use skep_objects::backup_destination::{Bucket, DestinationKind, SshFolder};

use crate::error::{BackupError, Result};

/// A destination as it was given, and what that means.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Destination {
    text: String,
    pub(crate) kind: DestinationKind,
}

/// Passwords and keys, by the names that restic and the clients of S3 have for them. Its `Debug` shows names alone.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Credentials(BTreeMap<String, String>);

/// The variables that are read, and nothing else of an environment.
pub const VARIABLES: [&str; 8] = [
    "RESTIC_PASSWORD",
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
    "AWS_REGION",
    "AWS_DEFAULT_REGION",
    "AWS_ENDPOINT_URL",
    "AWS_ENDPOINT_URL_S3",
];

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl Credentials {
    /// Those of `variables` that count.
    pub fn of(variables: impl IntoIterator<Item = (String, String)>) -> Self {
        let counts = |(name, value): &(String, String)| {
            VARIABLES.contains(&name.as_str()) && !value.is_empty()
        };
        Self(variables.into_iter().filter(counts).collect())
    }

    /// Reads lines as `NAME=value`, with `#` before comments.
    ///
    /// # Errors
    /// A line is something else.
    pub fn parse(text: &str) -> Result<Self> {
        let mut found = Vec::new();
        for (number, line) in text.lines().enumerate() {
            let line = line.trim();
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let line = line.strip_prefix("export ").unwrap_or(line);
            let known = line
                .split_once('=')
                .map(|(name, value)| (name.trim(), value));
            // The line itself may be a password.
            let Some((name, value)) = known.filter(|(name, _)| VARIABLES.contains(name)) else {
                let all = VARIABLES.join(", ");
                let text = format!("line {} sets none of {all}", number + 1);
                return Err(BackupError::Credentials(text));
            };
            found.push((name.to_owned(), unquote(value.trim()).to_owned()));
        }
        Ok(Self::of(found))
    }

    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// These, and those of `others` that are missing.
    #[must_use]
    pub fn or(mut self, others: &Self) -> Self {
        for (name, value) in &others.0 {
            self.0.entry(name.clone()).or_insert_with(|| value.clone());
        }
        self
    }

    pub(crate) fn password(&self) -> Result<&str> {
        self.get("RESTIC_PASSWORD").ok_or_else(|| {
            let text = "backups are encrypted with a password: give it with --password-file, in RESTIC_PASSWORD, \
                        or in the file that daemon.json names as backup-credentials";
            BackupError::Credentials(text.to_owned())
        })
    }
}

fn unquote(value: &str) -> &str {
    let inside = |quote| value.strip_prefix(quote)?.strip_suffix(quote);
    inside('"').or_else(|| inside('\'')).unwrap_or(value)
}

impl Destination {
    /// # Errors
    /// It is none, or of a kind that is not supported.
    pub fn parse(text: &str) -> Result<Self> {
        let kind =
            parse(text).map_err(|why| BackupError::Destination(text.to_owned(), why.to_owned()))?;
        Ok(Self {
            text: text.to_owned(),
            kind,
        })
    }

    /// Whether both name the same destination, however it is written.
    #[must_use]
    pub fn is_same(one: &str, other: &str) -> bool {
        matches!((parse(one), parse(other)), (Ok(one), Ok(other)) if one == other)
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests;
