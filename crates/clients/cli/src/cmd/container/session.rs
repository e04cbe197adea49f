//! A terminal's session with a container: streams both ways, window sizes, signals.

use std::io::{IsTerminal as _, Write as _};

use futures::StreamExt as _;
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcgetwinsize, tcsetattr};
use skep_client::{HijackedConnection, OutputChunk, StreamKind, url};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::signal::unix::{SignalKind, signal};

use crate::context::Context;
use crate::error::CliError;

/// Ctrl-P, Ctrl-Q.
const DEFAULT_DETACH_KEYS: [u8; 2] = [0x10, 0x11];

const FORWARDED_SIGNALS: [(SignalKind, &str); 4] = [
    (SignalKind::interrupt(), "INT"),
    (SignalKind::terminate(), "TERM"),
    (SignalKind::hangup(), "HUP"),
    (SignalKind::quit(), "QUIT"),
];

pub(in crate::cmd) struct Session<'a> {
    pub(in crate::cmd) context: &'a Context,
    /// `/containers/ID` or `/exec/ID`.
    pub(in crate::cmd) path: String,
    pub(in crate::cmd) tty: bool,
    pub(in crate::cmd) stdin: bool,
    /// Whether signals are forwarded to the container.
    pub(in crate::cmd) proxy: bool,
    pub(in crate::cmd) detach_keys: Vec<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::cmd) enum End {
    Detached,
    /// With the empty frame that the parameter `endFrame` asks for.
    Complete,
    Closed,
}

/// The terminal in raw mode, until dropped.
struct RawTerminal(Termios);

impl RawTerminal {
    fn enter() -> Option<Self> {
        let old = tcgetattr(std::io::stdin()).ok()?;
        let mut raw = old.clone();
        raw.make_raw();
        tcsetattr(std::io::stdin(), OptionalActions::Now, &raw).ok()?;
        Some(Self(old))
    }
}

impl Drop for RawTerminal {
    fn drop(&mut self) {
        // Errors are ignored: the terminal may be gone.
        let _ = tcsetattr(std::io::stdin(), OptionalActions::Now, &self.0);
    }
}

/// Refuses `--tty` with an input that is not a terminal.
pub(in crate::cmd) fn check_terminal(tty: bool, stdin: bool) -> Result<(), CliError> {
    if tty && stdin && !std::io::stdin().is_terminal() {
        return Err(CliError::new("the input device is not a TTY"));
    }
    Ok(())
}

/// `ctrl-p,ctrl-q` as bytes; empty gives Docker's own. They matter only at a terminal.
pub(in crate::cmd) fn detach_keys(text: &str, tty: bool) -> Result<Vec<u8>, CliError> {
    if text.is_empty() || !tty {
        return Ok(DEFAULT_DETACH_KEYS.to_vec());
    }
    text.split(',')
        .map(|key| match key.strip_prefix("ctrl-").map(str::as_bytes) {
            Some([letter @ (b'a'..=b'z' | b'@' | b'[' | b'\\' | b']' | b'^' | b'_')]) => {
                Ok(letter & 0x1f)
            }
            None if key.len() == 1 => Ok(key.as_bytes()[0]),
            _ => Err(CliError::new(format!("Unknown character: '{key}'")).with_code(125)),
        })
        .collect()
}

/// Rows and columns of the terminal that output goes to; zeros where it goes elsewhere.
pub(in crate::cmd) fn console_size() -> [u16; 2] {
    match tcgetwinsize(std::io::stdout()) {
        Ok(size) => [size.ws_row, size.ws_col],
        Err(_) => [0, 0],
    }
}

pub(in crate::cmd) fn detached() -> CliError {
    CliError::new("read escape sequence")
}

impl Session<'_> {
    /// Copies until the container's output ends; false where the user detached.
    pub(in crate::cmd) async fn run(
        &self,
        connection: HijackedConnection,
    ) -> Result<bool, CliError> {
        let write = |output| std::future::ready(write(&output));
        Ok(self.run_to_end(connection, !self.tty, write).await? != End::Detached)
    }

    pub(in crate::cmd) async fn run_to_end<F: Future<Output = Result<(), CliError>>>(
        &self,
        connection: HijackedConnection,
        has_frames: bool,
        write: impl Fn(OutputChunk) -> F,
    ) -> Result<End, CliError> {
        let mut end = End::Closed;
        let raw = (self.tty && self.stdin).then(RawTerminal::enter);
        let (mut outputs, mut writer) = connection.outputs(!has_frames);
        let input = async {
            if !self.stdin {
                return std::future::pending().await;
            }
            let mut stdin = tokio::io::stdin();
            let mut buffer = vec![0; 16 << 10];
            let mut matched = 0;
            loop {
                let count = stdin.read(&mut buffer).await.unwrap_or(0);
                if count == 0 {
                    break;
                }
                if self.tty
                    && detach_keys_pressed(&self.detach_keys, &mut matched, &buffer[..count])
                {
                    return true;
                }
                if writer.write_all(&buffer[..count]).await.is_err()
                    || writer.flush().await.is_err()
                {
                    break;
                }
            }
            // The container may have closed its input already.
            let _ = writer.shutdown().await;
            std::future::pending().await
        };
        let signals = self.signals();
        tokio::pin!(input, signals);
        let result = loop {
            tokio::select! {
                output = outputs.next() => match output {
                    None => break Ok(end),
                    Some(Ok(output)) => {
                        end = if output.bytes.is_empty() { End::Complete } else { End::Closed };
                        write(output).await?;
                    }
                    // A connection that is closed with unread input is reset.
                    Some(Err(_)) if end == End::Complete => break Ok(end),
                    Some(Err(error)) => break Err(error),
                },
                _ = &mut input => break Ok(End::Detached),
                result = &mut signals => { let () = result?; },
            }
        };
        drop(raw);
        result
    }

    /// Tells the daemon the size of the terminal's window.
    pub(in crate::cmd) async fn resize(&self) {
        self.resize_to(console_size()).await;
    }

    /// Resizes the terminal twice, so that a program redraws its prompt for a client that attached
    /// later.
    pub(in crate::cmd) async fn redraw(&self) {
        let [rows, columns] = console_size();
        if rows != 0 || columns != 0 {
            let other = [rows.saturating_add(1), columns.saturating_add(1)];
            self.resize_to(other).await;
        }
        self.resize().await;
    }

    async fn resize_to(&self, [rows, columns]: [u16; 2]) {
        if rows == 0 && columns == 0 {
            return;
        }
        let (height, width) = (rows.to_string(), columns.to_string());
        let path = url(
            &format!("{}/resize", self.path),
            &[("h", &height), ("w", &width)],
        );
        // Fails if the container has ended.
        let _ = self.context.client.post_empty(&path).await;
    }

    async fn signals(&self) -> Result<(), CliError> {
        let mut window = signal(SignalKind::window_change())?;
        let mut listeners = Vec::new();
        if self.proxy && !self.tty {
            for (kind, name) in FORWARDED_SIGNALS {
                listeners.push((signal(kind)?, name));
            }
        }
        loop {
            let any = std::future::poll_fn(|task| {
                for (listener, name) in &mut listeners {
                    if listener.poll_recv(task).is_ready() {
                        return std::task::Poll::Ready(*name);
                    }
                }
                std::task::Poll::Pending
            });
            tokio::select! {
                _ = window.recv() => if self.tty { self.resize().await },
                name = any => {
                    let path = url(&format!("{}/kill", self.path), &[("signal", name)]);
                    let _ = self.context.client.post_empty(&path).await;
                }
            }
        }
    }
}

/// Whether the bytes complete the detach keys. `matched` counts the keys so far.
fn detach_keys_pressed(keys: &[u8], matched: &mut usize, bytes: &[u8]) -> bool {
    for byte in bytes {
        *matched = match keys.get(*matched) {
            Some(key) if key == byte => *matched + 1,
            _ => usize::from(keys.first() == Some(byte)),
        };
        if *matched == keys.len() {
            return true;
        }
    }
    false
}

pub(in crate::cmd) fn write(output: &OutputChunk) -> Result<(), CliError> {
    match output.kind {
        StreamKind::Stdout => {
            let mut out = std::io::stdout().lock();
            out.write_all(&output.bytes)?;
            out.flush()?;
        }
        StreamKind::Stderr => std::io::stderr().lock().write_all(&output.bytes)?,
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detach_keys_count_only_in_order() {
        let keys = detach_keys("", true).unwrap();
        assert_eq!(detach_keys("ctrl-x,y", true).unwrap(), [0x18, b'y']);
        assert!(detach_keys("ctrl-", true).is_err());
        let mut matched = 0;
        assert!(!detach_keys_pressed(&keys, &mut matched, b"a\x11\x10"));
        assert!(!detach_keys_pressed(&keys, &mut matched, b"b\x10"));
        assert!(detach_keys_pressed(&keys, &mut matched, b"\x11"));
    }
}
