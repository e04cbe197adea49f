//! Runs `skep adopt` on other hosts over SSH.

use std::process::{Command, ExitStatus};

use crate::error::{AdoptError, Result};
use crate::swarm::MANAGED_VARIABLE;

/// A command on another host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RemoteCommand {
    /// A dry run. Fails if the host has a blocker.
    Survey,
    Move,
}

impl RemoteCommand {
    /// Its arguments. They reach the other host's shell as one string.
    fn words(self) -> &'static [&'static str] {
        match self {
            Self::Survey => &["skep", "adopt", "--dry-run"],
            Self::Move => &["skep", "adopt"],
        }
    }

    fn text(self, losses: &[String]) -> String {
        let flags = losses.iter().flat_map(|name| ["--accept-loss", name]);
        let quoted = self.words().iter().copied().chain(flags).map(quoted);
        quoted.collect::<Vec<_>>().join(" ")
    }
}

/// Quotes a word for a shell.
fn quoted(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Runs a command on a host, with this terminal for its output.
pub(super) fn run(addr: &str, command: RemoteCommand, losses: &[String]) -> Result<()> {
    let failed = |why: String| AdoptError::Api {
        request: format!("ssh {addr} {}", command.words().join(" ")),
        why,
    };
    let mut ssh = Command::new("ssh");
    ssh.args(["-o", "ConnectTimeout=30", "-T", "--", addr]);
    let status = ssh
        .arg(format!("env {MANAGED_VARIABLE}=1 {}", command.text(losses)))
        .status();
    let status = status.map_err(|error| failed(error.to_string()))?;
    if status.success() {
        return Ok(());
    }
    Err(failed(reason(status)))
}

fn reason(status: ExitStatus) -> String {
    match status.code() {
        Some(255) => "SSH login failed; `ssh` must work without a password".to_owned(),
        Some(127) => "skep is not installed there".to_owned(),
        _ => format!("it failed with {status}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_reads_the_words_that_were_meant() {
        let words = ["plain", "two words", "it's", "$HOME;`x`", "\\", ""];
        let text: Vec<String> = words.iter().map(|word| quoted(word)).collect();
        let script = format!("printf '%s\\n' {}", text.join(" "));
        let said = Command::new("sh").args(["-c", &script]).output().unwrap();
        let said = String::from_utf8(said.stdout).unwrap();
        assert_eq!(said.split_terminator('\n').collect::<Vec<_>>(), words);
        assert_eq!(
            RemoteCommand::Move.text(&["db".into()]),
            "'skep' 'adopt' '--accept-loss' 'db'"
        );
    }
}
