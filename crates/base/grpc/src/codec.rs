//! Converts between messages and the bytes that tonic carries.

use bytes::{Buf as _, BufMut as _, Bytes};
use futures::stream::BoxStream;
use futures::{Stream, StreamExt as _};
use prost::Message;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

pub(crate) fn encode<M: Message>(message: M) -> Bytes {
    message.encode_to_vec().into()
}

/// Decodes from a slice, as the store does, so that both share the message's decoder.
pub(crate) fn decode<M: Message + Default>(bytes: Bytes) -> Result<M, Status> {
    // gRPC specifies this code for a message that cannot be parsed.
    M::decode(&bytes[..]).map_err(|error| Status::internal(error.to_string()))
}

pub(crate) type EncodedRequests = BoxStream<'static, Bytes>;
pub(crate) type EncodedResponses = BoxStream<'static, Result<Bytes, Status>>;

pub(crate) fn encode_requests<M: Message + 'static>(
    requests: impl Stream<Item = M> + Send + 'static,
) -> EncodedRequests {
    requests.map(encode).boxed()
}

pub(crate) fn encode_responses<M: Message>(
    responses: impl Stream<Item = Result<M, Status>> + Send + 'static,
) -> EncodedResponses {
    responses.map(|response| response.map(encode)).boxed()
}

/// Passes encoded messages through.
#[derive(Debug, Clone, Copy)]
pub struct BytesCodec;

impl Codec for BytesCodec {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for BytesCodec {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put_slice(&message);
        Ok(())
    }
}

impl Decoder for BytesCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}
