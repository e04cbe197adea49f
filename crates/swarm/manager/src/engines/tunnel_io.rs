//! A tunnel to a node's engine as a stream of bytes, for the leader's own requests.

use skep_objects::skep_v1::TunnelPart;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tonic::Status;

use super::{Engines, NodeEnd};

/// The most bytes in one part.
const MAX_PART_BYTES: usize = 32 << 10;

impl Engines {
    /// Connects to the API of a node's daemon. The tunnel ends when either side does.
    pub async fn connect(&self, node: &str) -> Result<DuplexStream, Status> {
        let NodeEnd {
            mut from_node,
            to_node,
        } = self.open(node).await?;
        let (ours, theirs) = tokio::io::duplex(MAX_PART_BYTES);
        let (mut reader, mut writer) = tokio::io::split(theirs);
        let requests = async move {
            let mut buffer = vec![0; MAX_PART_BYTES];
            while let Ok(count @ 1..) = reader.read(&mut buffer).await {
                let part = TunnelPart {
                    data: buffer[..count].to_vec(),
                    ..TunnelPart::default()
                };
                if to_node.send(Ok(part)).await.is_err() {
                    return;
                }
            }
        };
        let answers = async move {
            while let Ok(Some(part)) = from_node.message().await {
                if writer.write_all(&part.data).await.is_err() {
                    return;
                }
            }
        };
        skep_async::spawn(async move {
            tokio::select! {
                () = requests => {}
                () = answers => {}
            }
        });
        Ok(ours)
    }
}
