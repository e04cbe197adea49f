//! `/csi/{driver}`: a connection to a storage driver of this host. The leader asks drivers through the nodes' daemons,
//! since it may run on a node without one.

use http::{HeaderValue, StatusCode, header};
use hyper_util::rt::TokioIo;
use skep_api::{ApiError, Call, Feature, Response, Result, Role, Route, Setup, call};
use tokio::net::UnixStream;

const ROUTE: Route = Route::unaudited("GET csi/*", Role::Admin, |call, driver| {
    Box::pin(connect(call, driver))
});

#[derive(Debug)]
pub struct CsiFeature;

impl Feature for CsiFeature {
    fn routes(&self) -> &'static [Route] {
        const { &[ROUTE.early()] }
    }

    fn register(&self, setup: &mut Setup) {
        setup.add_leader(crate::service::CsiLeader);
    }
}

async fn connect(mut call: Call, driver: &str) -> Result<Response> {
    if !call.headers().contains_key(header::UPGRADE) {
        return Err(ApiError::invalid(
            "a request to a storage driver requires a connection upgrade (Upgrade header)",
        ));
    }
    let socket = call.api.swarm.storage_driver(driver);
    let socket = socket.ok_or_else(|| {
        ApiError::not_found(format!(
            "this node does not run the storage driver {driver}"
        ))
    })?;
    let stream = UnixStream::connect(&socket).await;
    let mut stream = stream
        .map_err(|error| ApiError::unavailable(format!("storage driver {driver}: {error}")))?;
    let upgrade = hyper::upgrade::on(&mut call.request);
    skep_async::spawn(async move {
        if let Ok(connection) = upgrade.await {
            // Either side may end it at any time.
            let _ = tokio::io::copy_bidirectional(&mut TokioIo::new(connection), &mut stream).await;
        }
    });
    let mut response = call::empty(StatusCode::SWITCHING_PROTOCOLS);
    let headers = response.headers_mut();
    headers.insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
    headers.insert(header::UPGRADE, HeaderValue::from_static("csi"));
    Ok(response)
}
