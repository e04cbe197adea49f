//! The part that the layers of a manager's server have in common: a [`Middleware`] sees each call
//! before the services do.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use http::{Request, Response};
use tonic::body::Body;
use tower_service::Service;

/// The answer to a call, from a service with errors of type `E`.
pub type ResponseFuture<E> = Pin<Box<dyn Future<Output = Result<Response<Body>, E>> + Send>>;

/// Handles the calls of a server before its services do.
pub trait Middleware {
    /// Answers the call, or passes it on. The service is ready for one call.
    fn handle<S>(&self, request: Request<Body>, service: &mut S) -> ResponseFuture<S::Error>
    where
        S: Service<Request<Body>, Response = Response<Body>> + Clone + Send + 'static,
        S::Future: Send + 'static,
        S::Error: Send + 'static;
}

/// A service behind a middleware.
#[derive(Clone, Debug)]
pub struct WithMiddleware<M, S> {
    pub(crate) middleware: M,
    pub(crate) service: S,
}

impl<M, S> Service<Request<Body>> for WithMiddleware<M, S>
where
    M: Middleware,
    S: Service<Request<Body>, Response = Response<Body>> + Clone + Send + 'static,
    S::Future: Send + 'static,
    S::Error: Send + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = ResponseFuture<S::Error>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.service.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        self.middleware.handle(request, &mut self.service)
    }
}
