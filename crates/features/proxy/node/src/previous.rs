//! The proxy process of another version, during an upgrade. It serves until the new one has taken its ports over,
//! because a process that shuts down resets the connections that it has not begun to serve.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use skep_proxy::{Command, Control, SOCKET};

use super::launch::remove;

/// Its control socket is renamed to this, so that the next daemon finds it if this one is killed.
const PREVIOUS_SOCKET: &str = "front.old";
/// For the first requests of the connections that it has accepted last.
const OVERLAP: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct PreviousProcess {
    socket: PathBuf,
    ends_at: Option<Instant>,
}

impl PreviousProcess {
    pub fn new(home: &Path) -> Self {
        Self {
            socket: home.join(PREVIOUS_SOCKET),
            ends_at: None,
        }
    }

    /// Makes the process at the control socket the previous one.
    pub fn replace(&mut self) -> std::io::Result<()> {
        self.end();
        std::fs::rename(self.socket.with_file_name(SOCKET), &self.socket)
    }

    /// The new process is about to get its ports.
    pub fn schedule_end(&mut self) {
        self.ends_at = self.socket.exists().then(|| Instant::now() + OVERLAP);
    }

    /// The time until it is to end, if there is one.
    pub fn remaining(&self) -> Option<Duration> {
        Some(self.ends_at?.saturating_duration_since(Instant::now()))
    }

    /// Has it finish its requests and exit.
    pub fn end(&mut self) {
        if let Ok(mut control) = Control::connect(&self.socket)
            && let Err(error) = control.send(&Command::Shutdown)
        {
            tracing::warn!(%error, "stopping the previous reverse proxy process failed");
        }
        remove(&self.socket);
        self.ends_at = None;
    }
}
