//! Recognises a manager with a skep before 0.3.0, so that a node does not join it.
//!
//! Those releases name no version to a node without a certificate. But a manager denies such a node the methods that it
//! has, and calls the others unimplemented.

use tonic::transport::Channel;
use tonic::{Code, Status};

use super::with_deadline;
use crate::client;

pub(super) async fn is_outdated_manager(channel: &Channel) -> Result<bool, Status> {
    let is_since_0_3_0 = has_method(channel, "skep.v1.Tunnels", "Status").await?;
    // dockerd has neither method.
    Ok(!is_since_0_3_0 && has_method(channel, "skep.v1.Endpoints", "Watch").await?)
}

async fn has_method(channel: &Channel, service: &str, method: &str) -> Result<bool, Status> {
    let call = client::call::<(), ()>(channel.clone(), service, method, with_deadline(()));
    match call.await {
        Ok(_) => Ok(true),
        Err(status) if status.code() == Code::PermissionDenied => Ok(true),
        Err(status) if status.code() == Code::Unimplemented => Ok(false),
        Err(status) => Err(status),
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use tokio_stream::StreamExt as _;
    use tokio_stream::wrappers::ReceiverStream;
    use tonic::body::Body;

    use super::*;
    use crate::LocalDialer;

    /// Asks a manager that answers the methods of these services with `code`.
    async fn ask(services: &'static [&str], code: Code) -> Result<bool, Code> {
        let manager = tower::service_fn(move |request: http::Request<Body>| async move {
            let path = request.uri().path();
            let is_known = services.iter().any(|service| path.contains(service));
            let code = if is_known { code } else { Code::Unimplemented };
            Ok::<_, Infallible>(Status::new(code, "").into_http::<Body>())
        });
        let (dialer, connections) = LocalDialer::pair();
        let incoming = ReceiverStream::new(connections).map(Ok::<_, Infallible>);
        let server = tonic::transport::Server::builder();
        let channel = client::connect_local(&dialer).unwrap();
        tokio::select! {
            answer = is_outdated_manager(&channel) => answer.map_err(|status| status.code()),
            ended = server.serve_with_incoming(manager, incoming) => panic!("{ended:?}"),
        }
    }

    #[tokio::test]
    async fn only_a_skep_without_the_methods_of_0_3_0_is_outdated() {
        let denied = Code::PermissionDenied;
        assert_eq!(ask(&["Endpoints", "Tunnels"], denied).await, Ok(false));
        assert_eq!(ask(&["Endpoints"], denied).await, Ok(true));
        assert_eq!(ask(&[], denied).await, Ok(false), "a dockerd");
        let leaderless = Code::Unavailable;
        assert_eq!(ask(&["Endpoints"], leaderless).await, Err(leaderless));
    }
}
