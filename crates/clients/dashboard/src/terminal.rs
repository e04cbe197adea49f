//! A terminal in a container: an exec of the engine's, as a websocket. Binary messages are what is typed
//! and printed; a text message `{"w":80,"h":24}` sets the window size.

use std::sync::atomic::{AtomicBool, Ordering};

use axum::extract::ws::{Message, WebSocket};
use futures::{SinkExt as _, StreamExt as _};
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::json;
use skep_client::{CliError, Client, escape};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::dashboard::Session;
use crate::stream::{closing_message, session_ended};

#[derive(Debug, Clone, Deserialize)]
pub(crate) struct TerminalRequest {
    container: String,
    /// The container's node. Empty for the node that the dashboard is connected to.
    #[serde(default)]
    node: String,
    /// The command; by default the best shell that the container has.
    #[serde(default)]
    command: String,
    #[serde(default)]
    user: String,
    #[serde(default = "width")]
    w: u16,
    #[serde(default = "height")]
    h: u16,
}

impl TerminalRequest {
    /// What is done with it, for the audit log.
    pub(crate) async fn audit_event(&self, client: &Client) -> String {
        let path = format!(
            "{}/containers/{}/json",
            self.engine(),
            escape(&self.container)
        );
        let container = client.get(&path).await.unwrap_or_default();
        let name = container["Name"].as_str().unwrap_or(&self.container);
        let name = name.trim_start_matches('/');
        match self.command.trim() {
            "" => format!("opened a terminal in the container {name}"),
            _ => format!("ran a command in the container {name}"),
        }
    }

    /// What paths of the engine begin with.
    fn engine(&self) -> String {
        match self.node.as_str() {
            "" => String::new(),
            node => format!("/nodes/{}/engine", escape(node)),
        }
    }
}

fn width() -> u16 {
    80
}

fn height() -> u16 {
    24
}

#[derive(Deserialize)]
struct Size {
    w: u16,
    h: u16,
}

const SHELL: &str = "command -v bash >/dev/null && exec bash; exec sh";

/// Makes the shell print its PID first, in an escape sequence that terminals do not show. The engine does not stop an
/// exec whose client has gone, so the PID is needed to send it SIGHUP.
const PRINT_PID: &str = r"printf '\033]777;%s\007' $$; ";

/// Runs the command until it ends or the page closes.
pub(crate) async fn run(
    client: Client,
    request: TerminalRequest,
    socket: WebSocket,
    session: Session,
) {
    let (mut page, mut from_page) = socket.split();
    let (id, connection) = match begin(&client, &request).await {
        Ok(begun) => begun,
        Err(error) => {
            let _ = page.send(closing_message(&error)).await;
            return;
        }
    };
    let engine = request.engine();
    let (mut reader, mut writer) = (connection.reader, connection.writer);
    let number = Mutex::new(ShellPid::Awaited(Vec::new()));
    let ended = AtomicBool::new(false);
    let output = async {
        let mut buffer = vec![0; 16 << 10];
        while let Ok(count @ 1..) = reader.read(&mut buffer).await {
            let bytes = number.lock().read(&buffer[..count]);
            if !bytes.is_empty() && page.send(Message::Binary(bytes.into())).await.is_err() {
                return;
            }
        }
        ended.store(true, Ordering::Relaxed);
        let code = client.get(&format!("{engine}/exec/{id}/json")).await;
        let code = code.ok().and_then(|exec| exec["ExitCode"].as_i64());
        let last = json!({ "exit": code }).to_string();
        let _ = page.send(Message::Text(last.into())).await;
        let _ = page.send(Message::Close(None)).await;
    };
    let input = async {
        while let Some(Ok(message)) = from_page.next().await {
            match message {
                Message::Binary(typed) => {
                    if writer.write_all(&typed).await.is_err() {
                        return;
                    }
                }
                Message::Text(text) => {
                    if let Ok(size) = serde_json::from_str::<Size>(&text) {
                        resize(&client, &format!("{engine}/exec/{id}"), &size).await;
                    }
                }
                Message::Close(_) => break,
                Message::Ping(_) | Message::Pong(_) => {}
            }
        }
    };
    let is_over = tokio::select! {
        () = output => false,
        () = input => false,
        () = session.ended() => true,
    };
    if is_over {
        let _ = page.send(session_ended()).await;
    }
    if let ShellPid::Known(number) = *number.lock()
        && !ended.load(Ordering::Relaxed)
    {
        skep_async::spawn(async move { hang_up(&client, &request, number).await });
    }
}

/// Stops what still runs in a closed terminal, as a hangup does.
async fn hang_up(client: &Client, request: &TerminalRequest, number: u32) {
    let engine = request.engine();
    let exec = json!({
        "User": request.user,
        "Cmd": ["/bin/sh", "-c", format!("kill -HUP {number}; sleep 2; kill -KILL {number}")],
    });
    let path = format!("{engine}/containers/{}/exec", escape(&request.container));
    let done = async {
        let made = client.post(&path, &exec).await?;
        let id = made["Id"].as_str().unwrap_or_default();
        let start = json!({"Detach": true});
        client
            .post(&format!("{engine}/exec/{id}/start"), &start)
            .await
    };
    if let Err(error) = done.await {
        tracing::debug!(%error, "stopping the shell of a closed terminal failed");
    }
}

/// The PID that the shell prints.
#[derive(Debug, PartialEq)]
pub(crate) enum ShellPid {
    Awaited(Vec<u8>),
    Known(u32),
    Unknown,
}

impl ShellPid {
    /// What a terminal is to show of `bytes`.
    pub(crate) fn read(&mut self, bytes: &[u8]) -> Vec<u8> {
        const BEGIN: &[u8] = b"\x1b]777;";
        const MAX_PID_SEQUENCE: usize = 24;
        let Self::Awaited(kept) = self else {
            return bytes.to_vec();
        };
        kept.extend_from_slice(bytes);
        let length = kept.len().min(BEGIN.len());
        let end = kept.iter().position(|byte| *byte == 7);
        if kept[..length] != BEGIN[..length] || (end.is_none() && kept.len() > MAX_PID_SEQUENCE) {
            let shown = std::mem::take(kept);
            *self = Self::Unknown;
            return shown;
        }
        let Some(end) = end else {
            return Vec::new();
        };
        let shown = kept.split_off(end + 1);
        let number = std::str::from_utf8(&kept[BEGIN.len()..end]).ok();
        *self = match number.and_then(|number| number.parse().ok()) {
            Some(number) => Self::Known(number),
            None => Self::Unknown,
        };
        shown
    }
}

async fn begin(
    client: &Client,
    request: &TerminalRequest,
) -> Result<(String, skep_client::HijackedConnection), CliError> {
    let command = match request.command.trim() {
        "" => SHELL,
        command => command,
    };
    let size = [request.h, request.w];
    let exec = json!({
        "AttachStdin": true, "AttachStdout": true, "AttachStderr": true, "Tty": true,
        "User": request.user, "Env": ["TERM=xterm-256color"], "ConsoleSize": size,
        "Cmd": ["/bin/sh", "-c", format!("{PRINT_PID}{command}")],
    });
    let engine = request.engine();
    let path = format!("{engine}/containers/{}/exec", escape(&request.container));
    let made = client.post(&path, &exec).await?;
    let id = made["Id"].as_str().unwrap_or_default().to_owned();
    let start = json!({"Detach": false, "Tty": true, "ConsoleSize": size});
    let connection = client
        .hijack(&format!("{engine}/exec/{id}/start"), Some(&start))
        .await?;
    Ok((id, connection))
}

async fn resize(client: &Client, exec: &str, size: &Size) {
    let path = format!("{exec}/resize?h={}&w={}", size.h, size.w);
    if let Err(error) = client.post_empty(&path).await {
        // The command may have just exited.
        tracing::debug!(%error, "resizing the terminal failed");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pid_is_removed_from_the_output() {
        let mut number = ShellPid::Awaited(Vec::new());
        assert_eq!(number.read(b"\x1b]77"), b"");
        assert_eq!(number.read(b"7;42\x07# "), b"# ");
        assert_eq!(number, ShellPid::Known(42));
        assert_eq!(number.read(b"\x1b]777;1\x07"), b"\x1b]777;1\x07");
        for other in [
            &b"sh: not found"[..],
            b"\x1b[0m",
            b"\x1b]777;xxxxxxxxxxxxxxxxxxxxxxxxx",
        ] {
            let mut number = ShellPid::Awaited(Vec::new());
            assert_eq!(number.read(other), other);
            assert_eq!(number, ShellPid::Unknown);
        }
    }
}
