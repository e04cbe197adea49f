//! Asks for a name or a password at the terminal.

use std::io::{IsTerminal as _, Write as _};

use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};

use crate::error::CliError;

/// Whether the terminal echoes the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Echo {
    On,
    Off,
}

/// Asks and waits for a line. Without a terminal, and without an answer, it fails with the texts of
/// `docker login`.
pub fn prompt(question: &str, echo: Echo) -> Result<String, CliError> {
    let stdin = std::io::stdin();
    if !stdin.is_terminal() {
        return Err(CliError::new(
            "Error: Cannot perform an interactive login from a non TTY device",
        ));
    }
    print!("{question}");
    std::io::stdout().flush()?;
    let before = match echo {
        Echo::On => None,
        Echo::Off => tcgetattr(&stdin).ok(),
    };
    if let Some(before) = &before {
        let mut silent = before.clone();
        silent.local_modes.remove(LocalModes::ECHO);
        tcsetattr(&stdin, OptionalActions::Now, &silent).map_err(std::io::Error::from)?;
    }
    let mut answer = String::new();
    let read = stdin.read_line(&mut answer);
    if let Some(before) = &before {
        println!();
        tcsetattr(&stdin, OptionalActions::Now, before).map_err(std::io::Error::from)?;
    }
    read?;
    let answer = answer.trim_end_matches(['\r', '\n']).to_owned();
    match (answer.is_empty(), echo) {
        (true, Echo::On) => Err(CliError::new("Error: Non-null Username Required")),
        (true, Echo::Off) => Err(CliError::new("Error: Password Required")),
        _ => Ok(answer),
    }
}
