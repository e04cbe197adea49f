//! Errors as the CLI prints them, with their exit codes.

/// Exit code of a program that SIGPIPE ended.
pub const BROKEN_PIPE: u8 = 141;

/// The errors of the client itself on which callers act.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CliErrorKind {
    ConnectionLost,
    BadFlag,
    Other,
}

/// Why a command ended early. The message goes to standard error as it is.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct CliError {
    /// The message for the user. Empty if it was already printed.
    pub message: String,
    pub code: u8,
    /// The HTTP status, where the daemon refused.
    pub status: Option<u16>,
    pub kind: CliErrorKind,
}

impl CliError {
    /// An error of the command's own: exit code 1.
    pub fn new(message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            code: 1,
            status: None,
            kind: CliErrorKind::Other,
        }
    }

    pub(crate) fn connection_lost(why: impl std::fmt::Display) -> Self {
        Self {
            kind: CliErrorKind::ConnectionLost,
            ..Self::new(format!("error during connect: {why}"))
        }
    }

    /// Only an exit code, for an error that was already printed.
    pub fn silent(code: u8) -> Self {
        Self::new("").with_code(code)
    }

    pub fn with_code(mut self, code: u8) -> Self {
        self.code = code;
        self
    }

    pub fn from_daemon(status: u16, message: &str) -> Self {
        Self {
            status: Some(status),
            ..Self::new(format!("Error response from daemon: {message}"))
        }
    }

    /// An invalid flag value. `flags` is the flag's name as the help shows it.
    pub fn bad_flag(value: &str, flags: &str, why: impl std::fmt::Display) -> Self {
        let message = format!("invalid argument \"{value}\" for \"{flags}\" flag: {why}");
        Self {
            kind: CliErrorKind::BadFlag,
            ..Self::new(message).with_code(125)
        }
    }

    /// Whether it is about the words of the command line, so that its usage is worth showing.
    pub fn is_about_flags(&self) -> bool {
        self.kind == CliErrorKind::BadFlag && self.code == 125
    }

    /// The message without the prefix for daemon errors.
    pub fn reason(&self) -> &str {
        self.message
            .trim_start_matches("Error response from daemon: ")
    }

    /// Whether the credentials or their role were refused.
    pub fn is_denied(&self) -> bool {
        matches!(self.status, Some(401 | 403))
    }

    /// Whether the daemon does not know the object.
    pub fn is_not_found(&self) -> bool {
        self.status == Some(404)
    }
}

impl From<std::io::Error> for CliError {
    fn from(error: std::io::Error) -> Self {
        // The reader has closed the pipe. The shell does not report that either.
        if error.kind() == std::io::ErrorKind::BrokenPipe {
            return Self::silent(BROKEN_PIPE);
        }
        Self::new(error.to_string())
    }
}

/// The operating system's message for an I/O error.
pub fn io_text(error: &std::io::Error) -> String {
    match error.kind() {
        std::io::ErrorKind::NotFound => "no such file or directory".to_owned(),
        std::io::ErrorKind::PermissionDenied => "permission denied".to_owned(),
        _ => error.to_string(),
    }
}
