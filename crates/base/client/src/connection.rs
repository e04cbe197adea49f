//! [`Connection`]: requests to one daemon over one connection.

use http::{Method, Request, Response, header};
use hyper::body::Incoming;
use hyper::client::conn::http1::SendRequest;

use crate::body::Body;
use crate::connect::Endpoint;
use crate::connection_error::{NoConnection, cause};
use crate::error::CliError;

/// A connection to a daemon. A response must be read completely before the next request.
#[derive(Debug)]
pub struct Connection {
    endpoint: Endpoint,
    /// Sent with every request.
    headers: Vec<(String, String)>,
    sender: SendRequest<Body>,
    is_used: bool,
}

impl Connection {
    pub(crate) async fn open(
        endpoint: &Endpoint,
        headers: &[(String, String)],
        method: &Method,
        path: &str,
    ) -> Result<Self, CliError> {
        let lost = |why: String| lost(endpoint, method, path, &why);
        let io = endpoint.connect().await.map_err(|error| match error {
            NoConnection::Refused(error) => error,
            NoConnection::Lost(why) => lost(why),
        })?;
        let (sender, connection) = hyper::client::conn::http1::handshake(io)
            .await
            .map_err(|error| lost(cause(&error)))?;
        skep_async::spawn(async move {
            // Errors are reported through the response body.
            let _ = connection.with_upgrades().await;
        });
        Ok(Self {
            endpoint: endpoint.clone(),
            headers: headers.to_vec(),
            sender,
            is_used: false,
        })
    }

    /// Whether it is open, and its last response has ended.
    pub(crate) fn is_idle(&self) -> bool {
        self.sender.is_ready()
    }

    /// Sends a request. Returns the response unchanged, also with an error status.
    pub async fn send(
        &mut self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Body,
    ) -> Result<Response<Incoming>, CliError> {
        let Self {
            endpoint,
            headers: own_headers,
            sender,
            is_used,
        } = self;
        let mut request = Request::builder()
            .method(method.clone())
            .uri(endpoint.path(path))
            .header(header::HOST, endpoint.host_header().as_bytes())
            .header(
                header::USER_AGENT,
                concat!("skep/", env!("CARGO_PKG_VERSION")),
            );
        for (name, value) in own_headers.iter() {
            request = request.header(name, value.as_bytes());
        }
        for (name, value) in headers {
            request = request.header(*name, value.as_bytes());
        }
        let request = request
            .body(body)
            .map_err(|error| CliError::new(error.to_string()))?;
        let is_first = !std::mem::replace(is_used, true);
        let sent = async {
            if !is_first {
                sender.ready().await?;
            }
            sender.send_request(request).await
        };
        sent.await.map_err(|error| {
            // A daemon with TLS answers a plain HTTP request with a TLS record.
            let is_tls = error.is_parse() && matches!(endpoint, Endpoint::Tcp { tls: None, .. });
            let hint = match is_tls {
                true => ".\n* The daemon seems to use TLS: add --tlsverify",
                false => "",
            };
            lost(endpoint, &method, path, &(cause(&error) + hint))
        })
    }
}

/// The error text for when a connection broke, or could not be established.
fn lost(endpoint: &Endpoint, method: &Method, path: &str, why: &str) -> CliError {
    let (first, rest) = method.as_str().split_at(1);
    let verb = format!("{first}{}", rest.to_ascii_lowercase());
    let url = endpoint.url(&endpoint.path(path));
    CliError::connection_lost(format!("{verb} \"{url}\": {why}"))
}
