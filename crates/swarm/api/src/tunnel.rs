//! Connections to the engines of other nodes, by way of the leader.

use http::{StatusCode, header};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use skep_node::{SwarmError, SwarmNode};
use skep_objects::skep_v1::TunnelPart;
use skep_rpc::{
    BootstrapError, LocalDialer, kind_of, rpc_text, skep_v1::engines_client::EnginesClient,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use crate::error::{ApiError, Result};

/// The most bytes in one part.
const MAX_PART_BYTES: usize = 32 << 10;
const MAX_ANSWER_BYTES: usize = 1 << 20;

fn connect(dialer: &LocalDialer) -> Result<EnginesClient> {
    let channel = skep_rpc::connect_local(dialer);
    let channel = channel.map_err(|error| SwarmError::from(BootstrapError::from(error)))?;
    Ok(EnginesClient::new(channel).max_decoding_message_size(usize::MAX))
}

/// A connection to a node's API.
pub async fn open(dialer: &LocalDialer, node: &str) -> Result<DuplexStream> {
    let refuse = |status: tonic::Status| match status.code() {
        // The leader runs dockerd.
        tonic::Code::Unimplemented => ApiError::no_route(),
        code => ApiError::new(kind_of(code), rpc_text(&status)),
    };
    let (parts, outgoing) = mpsc::channel(8);
    let first = TunnelPart {
        node_id: node.to_owned(),
        ..TunnelPart::default()
    };
    // The receiver is still here.
    let _ = parts.send(first).await;
    let answer = connect(dialer)?.open(ReceiverStream::new(outgoing)).await;
    let mut answers = answer.map_err(refuse)?.into_inner();
    let (ours, theirs) = tokio::io::duplex(MAX_PART_BYTES);
    let (mut reader, mut writer) = tokio::io::split(theirs);
    let requests = async move {
        let mut buffer = vec![0; MAX_PART_BYTES];
        while let Ok(count @ 1..) = reader.read(&mut buffer).await {
            let part = TunnelPart {
                data: buffer[..count].to_vec(),
                ..TunnelPart::default()
            };
            if parts.send(part).await.is_err() {
                // The node no longer reads, but its response may still be in transit.
                break;
            }
        }
        // All input is sent. The end of the stream tells the node so, and it still sends its response.
        drop(parts);
        std::future::pending::<()>().await;
    };
    skep_async::spawn(async move {
        let answers = async {
            while let Ok(Some(part)) = answers.message().await {
                if writer.write_all(&part.data).await.is_err() {
                    return;
                }
            }
            let _ = writer.shutdown().await;
        };
        tokio::select! {
            () = requests => {}
            () = answers => {}
        }
    });
    Ok(ours)
}

/// Sends a request without a body to a node's API. The caller sets the deadline.
pub async fn send(
    swarm: &SwarmNode,
    node: &str,
    request: http::request::Builder,
) -> Result<http::Response<Incoming>> {
    let lost = |error: hyper::Error| ApiError::unavailable(error.to_string());
    let io = open(&swarm.local_dialer()?, node).await?;
    let handshake = hyper::client::conn::http1::handshake(TokioIo::new(io));
    let (mut sender, connection) = handshake.await.map_err(lost)?;
    skep_async::spawn(connection);
    let request = request.header(header::HOST, "node").body(String::new());
    let request = request.map_err(|error| ApiError::invalid(error.to_string()))?;
    sender.send_request(request).await.map_err(lost)
}

/// The same, and reads its JSON answer.
pub async fn ask(
    swarm: &SwarmNode,
    node: &str,
    request: http::request::Builder,
) -> Result<(StatusCode, serde_json::Value), String> {
    let answer = send(swarm, node, request).await.map_err(|it| it.message)?;
    let status = answer.status();
    let body = Limited::new(answer.into_body(), MAX_ANSWER_BYTES)
        .collect()
        .await;
    let body = body.map_err(|it| it.to_string())?.to_bytes();
    Ok((
        status,
        serde_json::from_slice(&body).map_err(|it| it.to_string())?,
    ))
}
