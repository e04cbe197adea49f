//! A gRPC server on a unix socket, without generated services: methods are selected by their request type.

use std::convert::Infallible;
use std::sync::Arc;

use http::{Request, Response};
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo};
use skep_csi::Call;
use tokio::net::UnixListener;
use tonic::Status;
use tonic::body::Body;
use tonic_prost::ProstCodec;

use super::Shared;

/// The driver of one host.
#[derive(Clone, Debug)]
pub(super) struct NodeDriver {
    pub(super) node: String,
    pub(super) shared: Arc<Shared>,
}

impl NodeDriver {
    async fn respond(&self, request: Request<Incoming>) -> Response<Body> {
        let path = request.uri().path().to_owned();
        let response = self.route(request).await;
        let is_requested = |method: &mut String| path.rsplit('/').next() == Some(method);
        let withheld = self.shared.state.lock().withheld.take_if(is_requested);
        match withheld {
            Some(_) => std::future::pending().await,
            None => response,
        }
    }
}

pub(super) async fn serve(listener: UnixListener, driver: NodeDriver) {
    while let Ok((stream, _)) = listener.accept().await {
        let driver = driver.clone();
        let service = hyper::service::service_fn(move |request| {
            let driver = driver.clone();
            async move { Ok::<_, Infallible>(driver.respond(request).await) }
        });
        let server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
        skep_async::spawn(server.serve_connection(TokioIo::new(stream), service));
    }
}

/// Handles the request if it is of type `Q`. Otherwise returns it.
#[expect(
    clippy::result_large_err,
    reason = "the request goes on to the next method"
)]
pub(super) async fn answer<Q>(
    request: Request<Incoming>,
    method: impl FnOnce(Q) -> Result<Q::Answer, Status> + Send + 'static,
) -> Result<Response<Body>, Request<Incoming>>
where
    Q: Call + Default,
{
    if request.uri().path() != Q::PATH {
        return Err(request);
    }
    let codec = ProstCodec::<Q::Answer, Q>::default();
    let method = Once(Some(method), std::marker::PhantomData);
    Ok(tonic::server::Grpc::new(codec).unary(method, request).await)
}

/// A method that is called once.
struct Once<F, Q>(Option<F>, std::marker::PhantomData<fn(Q)>);

impl<F, Q> tonic::server::UnaryService<Q> for Once<F, Q>
where
    Q: Call,
    F: FnOnce(Q) -> Result<Q::Answer, Status> + Send + 'static,
{
    type Response = Q::Answer;
    type Future = std::future::Ready<Result<tonic::Response<Q::Answer>, Status>>;

    fn call(&mut self, request: tonic::Request<Q>) -> Self::Future {
        let again = || Status::internal("called twice");
        let method = self.0.take().ok_or_else(again);
        let answered = method.and_then(|method| method(request.into_inner()));
        std::future::ready(answered.map(tonic::Response::new))
    }
}
