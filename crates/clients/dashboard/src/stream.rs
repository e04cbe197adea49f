//! Forwards the engine's streaming responses (events, logs, stats) as websockets: a browser keeps only
//! six plain connections to a server, however many pages are open.

use std::time::Duration;

use axum::extract::ws::{CloseFrame, Message, WebSocket, close_code};
use bytes::BytesMut;
use futures::{SinkExt as _, StreamExt as _};
use http::{Method, StatusCode};
use skep_client::{CliError, Client};
use tokio::time::Instant;

use crate::dashboard::Session;

/// How often the browser is pinged.
const PING_INTERVAL: Duration = Duration::from_secs(30);
/// The minimum time between messages. One message per line would overload the page.
const MESSAGE_INTERVAL: Duration = Duration::from_millis(40);
/// More than this does not wait to become one message.
const MAX_MESSAGE_BYTES: usize = 256 << 10;

/// Carries what the engine answers to a GET of `path` until either side ends it.
pub(crate) async fn forward_stream(
    client: Client,
    path: String,
    socket: WebSocket,
    session: Session,
) {
    let (mut page, mut from_page) = socket.split();
    let mut answer = match client.stream(Method::GET, &path, &[], None).await {
        Ok(answer) => answer,
        Err(error) => {
            let _ = page.send(closing_message(&error)).await;
            return;
        }
    };
    let mut alive = tokio::time::interval(PING_INTERVAL);
    let ended = session.ended();
    tokio::pin!(ended);
    let mut gathered = BytesMut::new();
    let mut due = Instant::now();
    let last = loop {
        let message = tokio::select! {
            part = answer.next(), if gathered.len() < MAX_MESSAGE_BYTES => match part {
                Some(Ok(bytes)) => {
                    gathered.extend_from_slice(&bytes);
                    continue;
                }
                Some(Err(error)) => break closing_message(&error),
                None => break Message::Close(None),
            },
            () = tokio::time::sleep_until(due), if !gathered.is_empty() => {
                due = Instant::now() + MESSAGE_INTERVAL;
                Message::Binary(gathered.split().freeze())
            }
            heard = from_page.next() => match heard {
                Some(Ok(Message::Close(_)) | Err(_)) | None => return,
                // Messages from the page are ignored.
                Some(Ok(_)) => continue,
            },
            _ = alive.tick() => Message::Ping(bytes::Bytes::new()),
            () = &mut ended => {
                let _ = page.send(session_ended()).await;
                return;
            }
        };
        if page.send(message).await.is_err() {
            return;
        }
    };
    if !gathered.is_empty() && page.send(Message::Binary(gathered.freeze())).await.is_err() {
        return;
    }
    let _ = page.send(last).await;
}

/// Makes the page reload its session, because the user's permissions have changed.
pub(crate) fn session_ended() -> Message {
    let mut error = CliError::new("Your permissions have changed.");
    error.status = Some(StatusCode::UNAUTHORIZED.as_u16());
    closing_message(&error)
}

/// The end of a websocket with the reason, which is short.
pub(crate) fn closing_message(error: &CliError) -> Message {
    const MAX_REASON_BYTES: usize = 120;
    let mut reason = error
        .message
        .trim_start_matches("Error response from daemon: ")
        .to_owned();
    if reason.len() > MAX_REASON_BYTES {
        let cut = (0..=MAX_REASON_BYTES)
            .rev()
            .find(|at| reason.is_char_boundary(*at));
        reason.truncate(cut.unwrap_or(0));
    }
    // Codes from 4000 on are the application's: here the engine's status.
    let code = error
        .status
        .map_or(close_code::ERROR, |status| 4000 + status);
    Message::Close(Some(CloseFrame {
        code,
        reason: reason.into(),
    }))
}
