//! What `swarm upgrade` shares with the nodes: their status, and the installation script.

use std::io::{self, Read as _};
use std::path::Path;

use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};

/// Its first lines describe its steps and files.
pub const SCRIPT: &str = include_str!("upgrade.sh");
/// Below the data root.
pub const DIRECTORY: &str = "upgrade";

pub const MAX_FILE_BYTES: u64 = 1 << 30;

/// The answer of `GET /system/upgrade`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Status {
    /// SHA-256 of the program that the daemon runs.
    pub digest: String,
    pub pid: u32,
    /// Why the node refuses upgrades. Empty if it does not.
    pub refusal: String,
    /// The names of background services that keep failing.
    pub failing: Vec<String>,
    pub outcome: Outcome,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Outcome {
    pub phase: Phase,
    pub message: String,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    #[default]
    Idle,
    /// The new program waits for its confirmation.
    Installing,
    Done,
    RolledBack,
    /// The script has ended without a result, as by a reboot.
    Interrupted,
}

impl Outcome {
    /// Reads the script's state file: a word, and a message.
    #[must_use]
    pub fn parse(text: &str) -> Self {
        let (word, message) = text.trim().split_once(' ').unwrap_or((text.trim(), ""));
        let phase = match word {
            "" => Phase::Idle,
            "installing" => Phase::Installing,
            "done" => Phase::Done,
            "rolled-back" => Phase::RolledBack,
            _ => Phase::Interrupted,
        };
        Self {
            phase,
            message: message.to_owned(),
        }
    }
}

/// As `sha256sum` prints it.
pub async fn digest_of(path: &Path) -> io::Result<String> {
    let mut file = tokio::fs::File::open(path).await?.into_std().await;
    // One job, because on a busy host each change of thread waits for a time slice.
    skep_async::spawn_blocking(move || {
        let (mut hash, mut buffer) = (Context::new(&SHA256), vec![0; 256 << 10]);
        loop {
            match file.read(&mut buffer)? {
                0 => return Ok(hex::encode(hash.finish())),
                count => hash.update(&buffer[..count]),
            }
        }
    })
    .await?
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_unsigned_rpm_is_installed() {
        let mut lines = include_str!("upgrade.sh").lines();
        let install = lines.find(|line| line.contains(" rpm -U ")).unwrap();
        assert!(install.contains(" --nosignature "), "{install}");
    }
}
