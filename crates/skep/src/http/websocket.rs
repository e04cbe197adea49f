//! `GET /containers/{id}/attach/ws`: an attach for browsers. Output comes in binary messages
//! without framing, input is whatever the messages of the client hold.

use axum::extract::FromRequestParts;
use axum::extract::ws::{CloseFrame, Message, WebSocket, WebSocketUpgrade, close_code};
use bytes::Bytes;
use futures::{SinkExt, StreamExt};
use http_body_util::BodyExt;
use skep_engine::AttachedStreams;
use tokio::io::AsyncWriteExt;

use super::call::{Call, Response};
use super::containers::attach_options;
use super::error::{ApiError, Result};
use super::version::requests;

/// The close reason for a client whose output is interrupted. A reason has to be short.
const BROKEN: &str = "reading the container's output failed";

/// Upgrades the connection and carries the container's streams.
pub async fn attach(call: Call, id: &str) -> Result<Response> {
    let mut options = attach_options(&call);
    requests::attach_websocket(call.version, &mut options);
    let engine = call.api.engine.clone();
    let (mut parts, _) = call.request.into_parts();
    let upgrade = WebSocketUpgrade::from_request_parts(&mut parts, &())
        .await
        .map_err(|refusal| ApiError::invalid(refusal.to_string()))?;
    let attached = engine.attach(id, &options).await?;
    let response = upgrade.on_upgrade(move |socket| pump(socket, attached));
    Ok(response.map(|body| body.map_err(std::io::Error::other).boxed_unsync()))
}

/// Carries messages both ways until the output ends or the client closes. Websockets have no half-close, so the socket
/// is read even for a client without input.
async fn pump(socket: WebSocket, attached: AttachedStreams) {
    let (mut to_client, mut from_client) = socket.split();
    let AttachedStreams {
        mut input,
        mut output,
        ..
    } = attached;
    let input = async {
        while let Some(Ok(message)) = from_client.next().await {
            let bytes = match message {
                Message::Text(text) => Bytes::from(text),
                Message::Binary(bytes) => bytes,
                Message::Ping(_) | Message::Pong(_) => continue,
                Message::Close(_) => break,
            };
            let Some(to) = &mut input else { continue };
            let sent = match to.write_all(&bytes).await {
                Ok(()) => to.flush().await,
                failed => failed,
            };
            if sent.is_err() {
                // The process takes no more; its output goes on.
                input = None;
            }
        }
        if let Some(mut input) = input {
            let _ = input.shutdown().await;
        }
    };
    let output = async {
        while let Some(piece) = output.next().await {
            let message = match piece {
                Ok((_, bytes)) => Message::Binary(bytes),
                Err(_) => Message::Close(Some(CloseFrame {
                    code: close_code::ERROR,
                    reason: BROKEN.into(),
                })),
            };
            if to_client.send(message).await.is_err() {
                return;
            }
        }
        let _ = to_client.close().await;
    };
    tokio::select! {
        () = input => {}
        () = output => {}
    }
}
