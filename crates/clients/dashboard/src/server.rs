//! The dashboard's HTTP server: authenticates and routes requests.
//!
//! `/` and the static files are public, because they contain no data. Everything that reaches the engine needs a
//! session, and the role that `routes` lists.

use std::net::IpAddr;
use std::time::Duration;

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use http::{HeaderValue, Method, Request, StatusCode, header};
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use skep_client::{Io, escape};

use crate::access::Access;
use crate::dashboard::Dashboard;
use crate::identity::bearer;
use crate::page_request::PageRequest;
use crate::request_path::RequestPath;
use crate::routes::PageRoute;
use crate::same_site::ForeignRequest;
use crate::{assets, forward, responses, same_site, session};

/// How long a client may take to send the head of a request.
const REQUEST_HEAD_TIMEOUT: Duration = Duration::from_secs(20);

impl Dashboard {
    /// Answers the requests of one connection.
    pub async fn connection(self, io: Box<dyn Io>, from: IpAddr) {
        let service = hyper::service::service_fn(move |request: Request<Incoming>| {
            let dashboard = self.clone();
            async move {
                let answer = dashboard.answer(from, request.map(Body::new)).await;
                Ok::<_, std::convert::Infallible>(answer)
            }
        });
        let mut builder = hyper_util::server::conn::auto::Builder::new(TokioExecutor::new());
        builder
            .http1()
            .timer(TokioTimer::new())
            .header_read_timeout(REQUEST_HEAD_TIMEOUT);
        let done = builder
            .serve_connection_with_upgrades(TokioIo::new(io), service)
            .await;
        if let Err(error) = done {
            tracing::debug!(%error, "connection to the dashboard failed");
        }
    }

    pub(crate) async fn answer(self, from: IpAddr, request: Request<Body>) -> Response {
        let from = self.0.proxies.client(from, request.headers());
        let is_local = matches!(self.0.access, Access::Link(_));
        let path = RequestPath::parse(request.uri().path());
        // Its signature authenticates it, which the engine checks.
        if let Some(stack) = path
            .as_ref()
            .and_then(|path| path.captured(request.method(), "POST webhooks/*"))
            .filter(|_| !is_local)
        {
            return forward::forward(
                &self.0.client,
                &format!("/stacks/{}/webhook", escape(&stack)),
                request,
            )
            .await;
        }
        // No other site can have a browser send a key.
        let is_machine = !is_local && bearer(request.headers()).is_some();
        let checked =
            same_site::check(request.method(), request.uri(), request.headers(), is_local);
        if let Err(foreign) = checked
            && !is_machine
        {
            // The page needs its scripts to show this error at the login.
            if matches!(foreign, ForeignRequest::Mismatch(_)) {
                let file = assets::file(request.uri().path().trim_start_matches('/'));
                if file.status().is_success() {
                    return file;
                }
            }
            return responses::refusal(StatusCode::FORBIDDEN, &foreign.to_string());
        }
        let Some(mut path) = path else {
            return responses::refusal(StatusCode::BAD_REQUEST, "page not found");
        };
        if is_machine {
            // Docker's command line knows no other place for the API.
            path = path.below_api();
        }
        if let Some(route) = PageRoute::find(request.method(), &path) {
            let Some(identity) = self.0.access.identity(request.headers()).await else {
                // The page matches this text, and so do pages of earlier releases that are still open.
                return responses::refusal(StatusCode::UNAUTHORIZED, "sign in first");
            };
            let page_request = PageRequest {
                dashboard: self,
                from,
                identity,
            };
            return page_request
                .route(route, &path, request)
                .await
                .into_response();
        }
        match path.first() {
            "" => match key_of(&request) {
                Some(key) => self.enter(&key),
                None => assets::file(""),
            },
            "session" | "oidc" => session::route(self, from, request).await,
            _ if *request.method() == Method::GET => assets::file(&path.to_string()),
            _ => responses::refusal(StatusCode::NOT_FOUND, "page not found"),
        }
    }

    /// Exchanges the key of a link for a session.
    fn enter(&self, key: &str) -> Response {
        let Access::Link(keys) = &self.0.access else {
            return assets::file("");
        };
        // If the key was already used, the page finds out whether this browser has the session.
        let cookie = keys.exchange(key);
        let mut response = StatusCode::SEE_OTHER.into_response();
        let headers = response.headers_mut();
        headers.insert(header::LOCATION, HeaderValue::from_static("/"));
        if let Some(cookie) =
            cookie.and_then(|cookie| HeaderValue::from_bytes(cookie.as_bytes()).ok())
        {
            headers.insert(header::SET_COOKIE, cookie);
        }
        responses::guard_data(headers);
        response
    }
}

fn key_of(request: &Request<Body>) -> Option<String> {
    let query = request.uri().query()?;
    let key = query
        .split('&')
        .find_map(|pair| pair.strip_prefix("key="))?;
    Some(key.to_owned())
}
