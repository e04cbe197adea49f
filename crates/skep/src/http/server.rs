//! Serves connections, whatever socket they came in by, until told to stop.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use http::{Method, Request};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use skep_client::{Client, Dialer, Endpoint, Io};
use tokio_util::sync::CancellationToken;

use super::call::{self, Response};
use super::error::ApiError;
use super::socket::ClientSocket;
use super::targets::Targets;
use super::upload::Upload;
use super::{Api, legacy};

/// How long a response in progress may take once the daemon shuts down. Streams have no end of their own.
const LAST_ANSWER_TIMEOUT: Duration = Duration::from_millis(500);

/// Answers the requests of one connection. Ends when the client has, or soon after `stop`.
pub async fn connection(
    api: Arc<Api>,
    io: Box<dyn Io>,
    socket: Option<ClientSocket>,
    stop: CancellationToken,
) {
    let io = match legacy::Client::accept(Targets::new(io)).await {
        Ok(Some(io)) => io,
        // The client disconnected without sending anything.
        Ok(None) | Err(_) => return,
    };
    let half_close = io.hijacks();
    let last_lookup = skep_distribution::LastLookup::default();
    let service = service_fn(move |mut request: Request<Incoming>| {
        let api = api.clone();
        request.extensions_mut().insert(last_lookup.clone());
        if let Some(socket) = &socket {
            request.extensions_mut().insert(socket.clone());
        }
        let (head, body) = request.into_parts();
        let body = Upload::new(body, &head.headers);
        let request = Request::from_parts(head, body);
        async move { Ok::<_, Infallible>(answer_to_the_end(api, request).await) }
    });
    let mut builder = auto::Builder::new(TokioExecutor::new());
    // Half close: standard input of a hijacked stream may end before the answer is there. On other connections end of
    // input means that it is gone, and that nothing reads the events, logs and stats that would go on for ever.
    builder
        .http1()
        .half_close(half_close)
        .title_case_headers(true);
    let connection = builder.serve_connection_with_upgrades(TokioIo::new(io), service);
    tokio::pin!(connection);
    tokio::select! {
        done = connection.as_mut() => log(done),
        () = stop.cancelled() => {
            connection.as_mut().graceful_shutdown();
            match tokio::time::timeout(LAST_ANSWER_TIMEOUT, connection).await {
                Ok(done) => log(done),
                Err(_) => tracing::debug!("daemon is shutting down, closing a connection with an open request"),
            }
        }
    }
}

/// A connection to this process's own API.
pub fn dial(api: Arc<Api>) -> tokio::io::DuplexStream {
    dial_for(api, None)
}

/// The same for a client whose request is handed on: authorisation plugins receive the client's identity.
pub fn dial_for(api: Arc<Api>, client: Option<ClientSocket>) -> tokio::io::DuplexStream {
    let (ours, theirs) = tokio::io::duplex(64 << 10);
    // It ends with its other end.
    skep_async::spawn(connection(
        api,
        Box::new(theirs),
        client,
        CancellationToken::new(),
    ));
    ours
}

/// A client of this process's own API.
pub fn client(api: &Arc<Api>) -> Client {
    let api = api.clone();
    let dialer = Dialer::new(move || dial(api.clone()));
    Client::new(Ok(Endpoint::Inside(dialer)), None, Vec::new())
}

/// Completes a request even if the client disconnects, so that no operation stops halfway.
async fn answer_to_the_end(api: Arc<Api>, request: Request<Upload>) -> Response {
    if request.method() == Method::GET || request.method() == Method::HEAD {
        return super::serve(api, request).await;
    }
    match skep_async::spawn(super::serve(api, request)).await {
        Ok(response) => response,
        Err(error) => {
            tracing::error!(%error, "request handler panicked");
            call::refusal(&ApiError::internal("the request could not be handled"))
        }
    }
}

/// Disconnected clients are normal, so this is logged at debug level.
fn log(done: Result<(), Box<dyn std::error::Error + Send + Sync>>) {
    if let Err(error) = done {
        tracing::debug!(%error, "client connection failed");
    }
}
