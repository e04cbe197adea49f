//! Serves the methods of a service.

use std::convert::Infallible;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures::Stream;
use futures::future::BoxFuture;
use prost::Message;
use tonic::body::Body;
use tonic::server::{Grpc, NamedService};
use tonic::{Request, Status};
use tower::Service;

use crate::codec::{BytesCodec, EncodedResponses, decode, encode, encode_responses};
use crate::{Reply, Streaming};

/// The HTTP response to a call. It carries the call's errors too.
pub type HttpReply = BoxFuture<'static, Result<http::Response<Body>, Infallible>>;

/// A method of the service `S`.
type Method<S, Q, R> = for<'a> fn(&'a S, Request<Q>) -> Reply<'a, R>;

/// The generated table of a service's methods, as `S` implements them.
pub trait Dispatch<S> {
    /// The service's name with its package.
    const NAME: &'static str;

    /// Passes the call to the method that its path names.
    fn dispatch(call: Call<S>) -> HttpReply;
}

/// Serves `S` with the table of methods `D`.
pub struct Server<D, S> {
    service: Arc<S>,
    max_message_bytes: Option<usize>,
    methods: PhantomData<fn() -> D>,
}

/// A received call of one of the methods of `S`.
#[derive(Debug)]
pub struct Call<S> {
    service: Arc<S>,
    encoded: EncodedCall,
}

/// The part of a call that does not depend on the types of the service and its messages.
#[derive(Debug)]
struct EncodedCall {
    request: http::Request<Body>,
    max_message_bytes: Option<usize>,
}

/// A method that takes and returns encoded messages. tonic accepts a tower service for each kind of method.
struct Handler<I, O>(Box<dyn Fn(Request<I>) -> Reply<'static, O> + Send>);

impl<D, S> Server<D, S> {
    pub fn new(service: S) -> Self {
        Self::from_arc(Arc::new(service))
    }

    pub fn from_arc(service: Arc<S>) -> Self {
        Self {
            service,
            max_message_bytes: None,
            methods: PhantomData,
        }
    }

    /// Limits the size of a received message. The default is 4 MiB.
    #[must_use]
    pub fn max_decoding_message_size(mut self, limit_bytes: usize) -> Self {
        self.max_message_bytes = Some(limit_bytes);
        self
    }
}

impl<D, S> Clone for Server<D, S> {
    fn clone(&self) -> Self {
        Self {
            service: Arc::clone(&self.service),
            ..*self
        }
    }
}

impl<D, S> fmt::Debug for Server<D, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Server").finish_non_exhaustive()
    }
}

impl<D: Dispatch<S>, S> NamedService for Server<D, S> {
    const NAME: &'static str = D::NAME;
}

impl<D: Dispatch<S>, S> Service<http::Request<Body>> for Server<D, S> {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = HttpReply;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> HttpReply {
        D::dispatch(Call {
            service: Arc::clone(&self.service),
            encoded: EncodedCall {
                request,
                max_message_bytes: self.max_message_bytes,
            },
        })
    }
}

impl<S: Send + Sync + 'static> Call<S> {
    /// The method's path, in the form `/PACKAGE.SERVICE/METHOD`.
    pub fn path(&self) -> &str {
        self.encoded.request.uri().path()
    }

    /// Responds that the service has no such method.
    pub fn unimplemented(self) -> HttpReply {
        EncodedCall::unimplemented()
    }

    pub fn unary<Q, R>(self, method: Method<S, Q, R>) -> HttpReply
    where
        Q: Message + Default + 'static,
        R: Message + 'static,
    {
        let handler = Handler::new(self.service, method, decode, encode);
        self.encoded.unary(handler)
    }

    pub fn client_streaming<Q, R>(self, method: Method<S, Streaming<Q>, R>) -> HttpReply
    where
        Q: Message + Default + 'static,
        R: Message + 'static,
    {
        let handler = Handler::new(self.service, method, decode_requests, encode);
        self.encoded.client_streaming(handler)
    }

    pub fn server_streaming<Q, R, Responses>(self, method: Method<S, Q, Responses>) -> HttpReply
    where
        Q: Message + Default + 'static,
        R: Message + 'static,
        Responses: Stream<Item = Result<R, Status>> + Send + 'static,
    {
        let handler = Handler::new(self.service, method, decode, encode_responses);
        self.encoded.server_streaming(handler)
    }

    pub fn streaming<Q, R, Responses>(self, method: Method<S, Streaming<Q>, Responses>) -> HttpReply
    where
        Q: Message + Default + 'static,
        R: Message + 'static,
        Responses: Stream<Item = Result<R, Status>> + Send + 'static,
    {
        let handler = Handler::new(self.service, method, decode_requests, encode_responses);
        self.encoded.streaming(handler)
    }
}

impl EncodedCall {
    fn unimplemented() -> HttpReply {
        Box::pin(async { Ok(Status::unimplemented("").into_http()) })
    }

    fn unary(self, handler: Handler<Bytes, Bytes>) -> HttpReply {
        let mut grpc = self.grpc();
        Box::pin(async move { Ok(grpc.unary(handler, self.request).await) })
    }

    fn client_streaming(self, handler: Handler<tonic::Streaming<Bytes>, Bytes>) -> HttpReply {
        let mut grpc = self.grpc();
        Box::pin(async move { Ok(grpc.client_streaming(handler, self.request).await) })
    }

    fn server_streaming(self, handler: Handler<Bytes, EncodedResponses>) -> HttpReply {
        let mut grpc = self.grpc();
        Box::pin(async move { Ok(grpc.server_streaming(handler, self.request).await) })
    }

    fn streaming(self, handler: Handler<tonic::Streaming<Bytes>, EncodedResponses>) -> HttpReply {
        let mut grpc = self.grpc();
        Box::pin(async move { Ok(grpc.streaming(handler, self.request).await) })
    }

    fn grpc(&self) -> Grpc<BytesCodec> {
        Grpc::new(BytesCodec).apply_max_message_size_config(self.max_message_bytes, None)
    }
}

impl<I: Send + 'static, O: 'static> Handler<I, O> {
    fn new<S: Send + Sync + 'static, Q: Send + 'static, R: 'static>(
        service: Arc<S>,
        method: Method<S, Q, R>,
        decode_request: fn(I) -> Result<Q, Status>,
        encode_response: fn(R) -> O,
    ) -> Self {
        Self(Box::new(move |request| {
            let service = Arc::clone(&service);
            Box::pin(async move {
                let (metadata, extensions, encoded) = request.into_parts();
                let request = Request::from_parts(metadata, extensions, decode_request(encoded)?);
                Ok(method(&service, request).await?.map(encode_response))
            })
        }))
    }
}

impl<I, O> Service<Request<I>> for Handler<I, O> {
    type Response = tonic::Response<O>;
    type Error = Status;
    type Future = Reply<'static, O>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<I>) -> Self::Future {
        self.0(request)
    }
}

/// Cannot fail: each message is decoded when it is read.
fn decode_requests<Q: Message + Default>(
    encoded: tonic::Streaming<Bytes>,
) -> Result<Streaming<Q>, Status> {
    Ok(Streaming::new(encoded))
}
