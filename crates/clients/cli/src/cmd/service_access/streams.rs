//! The command and the streams of `service exec` and `service run`.

use std::io::IsTerminal as _;

use skep_client::{HijackedConnection, OutputChunk};
use tokio::signal::unix::{SignalKind, signal};

use crate::cmd::container::session::{End, Session, check_terminal, detach_keys, detached, write};
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;

/// The exit code when the command's own is not known, or its output is incomplete.
pub(super) const FAILURE: u8 = 125;
const TERMINATED: u8 = 128 + 15;

#[derive(Clone, Copy)]
pub(super) struct Streams {
    pub tty: bool,
    pub stdin: bool,
}

/// The words after the service's name, which may begin with `--`.
pub(super) fn command(matches: &Matches) -> &[String] {
    let words = &matches.args()[1..];
    &words[usize::from(words.first().is_some_and(|it| it == "--"))..]
}

impl Streams {
    /// There is a terminal if both input and output have one: it would change the bytes in a pipe.
    pub(super) fn of(matches: &Matches) -> Result<Self, CliError> {
        let tty = match (matches.flag("tty"), matches.flag("no-tty")) {
            (true, true) => {
                return Err(CliError::new(
                    "conflicting options: cannot specify both --tty and --no-tty",
                ));
            }
            (false, false) if !matches.given("tty") => {
                std::io::stdin().is_terminal() && std::io::stdout().is_terminal()
            }
            (tty, _) => tty,
        };
        let stdin = matches.flag("interactive");
        check_terminal(tty, stdin)?;
        Ok(Self { tty, stdin })
    }

    /// Copies until the connection ends. Returns false if the end of the output was not confirmed.
    pub(super) async fn copy(
        self,
        engine: &Context,
        path: &str,
        connection: HijackedConnection,
        sends_end_frame: bool,
    ) -> Result<bool, CliError> {
        let Self { tty, stdin } = self;
        let session = Session {
            context: engine,
            path: path.to_owned(),
            tty,
            stdin,
            proxy: false,
            detach_keys: detach_keys("", tty)?,
        };
        if tty {
            session.resize().await;
        }
        // The default action would leave the terminal in raw mode.
        let terminated = async {
            tty.then(|| signal(SignalKind::terminate()))?
                .ok()?
                .recv()
                .await
        };
        let ended = tokio::select! {
            ended = session.run_to_end(connection, sends_end_frame || !tty, write_in_background) => ended,
            Some(()) = terminated => Err(CliError::silent(TERMINATED)),
        };
        match ended {
            Ok(End::Detached) => Err(detached()),
            Ok(end) => Ok(end == End::Complete),
            Err(error) if error.message.is_empty() => Err(error),
            Err(error) => Err(error.with_code(FAILURE)),
        }
    }
}

/// A full pipe must not block heartbeats and signals.
async fn write_in_background(output: OutputChunk) -> Result<(), CliError> {
    let written = skep_async::spawn_blocking(move || write(&output)).await;
    written.map_err(|error| CliError::new(error.to_string()))?
}
