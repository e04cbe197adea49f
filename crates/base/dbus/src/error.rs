//! The errors of the message bus.

use std::io;
use std::path::PathBuf;

/// A call, a signal or a connection that failed.
#[derive(Debug, thiserror::Error)]
pub enum BusError {
    /// There is no bus, or it refuses connections.
    #[error("connect to the message bus at {path}: {source}")]
    Connect { path: PathBuf, source: io::Error },
    /// The bus refuses this user.
    #[error("the message bus refused authentication by user id: {0}")]
    Unauthorized(String),
    /// The connection broke.
    #[error("talk to the message bus: {0}")]
    Io(#[from] io::Error),
    /// No reply arrived in time.
    #[error("{0} has not answered on the message bus")]
    TimedOut(String),
    /// The other side answered with an error.
    #[error("{text} ({name})")]
    Refused {
        /// Such as `org.freedesktop.DBus.Error.NameHasNoOwner`.
        name: String,
        /// The text of the other program.
        text: String,
    },
    #[error("the message bus sent an invalid message: {0}")]
    Malformed(&'static str),
}

impl BusError {
    /// Whether the called program is not running, or there is no bus.
    pub fn is_absent(&self) -> bool {
        let absent = [
            "org.freedesktop.DBus.Error.NameHasNoOwner",
            "org.freedesktop.DBus.Error.ServiceUnknown",
        ];
        match self {
            BusError::Connect { .. } => true,
            BusError::Refused { name, .. } => absent.contains(&name.as_str()),
            _ => false,
        }
    }
}
