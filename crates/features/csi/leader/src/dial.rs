//! A connection to a driver on any node: through the tunnel to the node's daemon, which forwards it to the driver's socket.

use std::io;
use std::sync::Arc;

use http::{Request, StatusCode, header};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use skep_manager::support::Engines;

/// Connects to the driver of this name on a node.
pub(super) async fn dial(
    engines: Arc<Engines>,
    node: String,
    driver: String,
) -> io::Result<TokioIo<Upgraded>> {
    let tunnel = engines.connect(&node).await;
    let tunnel = tunnel.map_err(|status| io::Error::other(status.message().to_owned()))?;
    let begun = hyper::client::conn::http1::handshake(TokioIo::new(tunnel)).await;
    let (mut sender, connection) = begun.map_err(io::Error::other)?;
    skep_async::spawn(connection.with_upgrades());
    let request = Request::get(format!("/csi/{}", escape(&driver)))
        .header(header::HOST, "node")
        .header(header::CONNECTION, "Upgrade")
        .header(header::UPGRADE, "csi")
        .body(String::new());
    let request = request.map_err(io::Error::other)?;
    let answer = sender
        .send_request(request)
        .await
        .map_err(io::Error::other)?;
    if answer.status() != StatusCode::SWITCHING_PROTOCOLS {
        return Err(io::Error::other(format!(
            "node {node} cannot reach the driver: {}",
            answer.status()
        )));
    }
    let upgraded = hyper::upgrade::on(answer).await;
    upgraded.map(TokioIo::new).map_err(io::Error::other)
}

/// The text as one segment of a path.
fn escape(text: &str) -> String {
    let escaped = text.bytes().map(|byte| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'.' | b'_' => {
            char::from(byte).to_string()
        }
        byte => format!("%{byte:02X}"),
    });
    escaped.collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_name_is_one_segment() {
        assert_eq!(super::escape("vendor/nfs:v1"), "vendor%2Fnfs%3Av1");
    }
}
