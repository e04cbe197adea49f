//! Connects the two ends of a hijacked connection.

use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};

/// How long input is discarded after the last output. Closing with unread input resets a connection.
const LINGER: Duration = Duration::from_secs(5);

/// Copies in both directions until both have ended. Unlike `copy_bidirectional`, it delivers all output of a server
/// that has stopped reading.
pub async fn relay(client: impl AsyncRead + AsyncWrite, server: impl AsyncRead + AsyncWrite) {
    let (mut from_client, mut to_client) = tokio::io::split(client);
    let (mut from_server, mut to_server) = tokio::io::split(server);
    let output_ended = tokio::sync::Notify::new();
    let output = async {
        let copied = tokio::io::copy(&mut from_server, &mut to_client).await;
        output_ended.notify_one();
        copied.and(to_client.shutdown().await)
    };
    let input = async {
        // Either side may have gone.
        let _ = tokio::io::copy(&mut from_client, &mut to_server).await;
        let _ = to_server.shutdown().await;
        let mut sink = tokio::io::sink();
        tokio::select! {
            _ = tokio::io::copy(&mut from_client, &mut sink) => {}
            () = async { output_ended.notified().await; tokio::time::sleep(LINGER).await } => {}
        }
        Ok(())
    };
    let _ = tokio::try_join!(output, input);
}
