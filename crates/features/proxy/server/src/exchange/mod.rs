//! Handles one HTTP request, from its head to the head of its response.

mod headers;
mod subrequests;

use std::net::SocketAddr;
use std::sync::Arc;

use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use hyper::body::Incoming;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;

use crate::context::{RequestContext, client_of};
use crate::middlewares::{Before, after, plain, redirect_to};
use crate::proxy::{Proxy, SendOptions, Sent};
use crate::record::{Line, Record, header_text};
use crate::request_body::RequestBody;
use crate::request_path;
use crate::response_body::ResponseBody;
use crate::routes::{RequestInfo, Route};
use crate::services::Service;
use crate::shared::Serving;
use crate::table::{LogFormat, Sticky};
use headers::drop_hop_headers;

const CHALLENGES: &str = "/.well-known/acme-challenge/";

/// The connection on which a request came.
#[derive(Clone, Copy, Debug)]
pub(crate) struct From {
    pub peer: SocketAddr,
    pub port: u16,
    pub has_tls: bool,
}

/// Attached to a request that may be upgraded. Its connection counts as open until this is dropped.
#[derive(Clone, Debug)]
pub(crate) struct Tunnel {
    pub _open: tokio::sync::watch::Receiver<()>,
}

pub(crate) async fn handle(
    proxy: &Proxy,
    from: From,
    request: Request<Incoming>,
) -> Response<ResponseBody> {
    let serving = proxy.shared.serving();
    let mut record = Box::new(Record::new());
    let (mut parts, body) = request.into_parts();
    let Some(mut context) = context(&serving, from, &mut parts) else {
        let mut refusal = plain(StatusCode::BAD_REQUEST);
        let close = HeaderValue::from_static("close");
        refusal.headers_mut().insert(header::CONNECTION, close);
        return refusal;
    };
    if let Some(format) = serving.table.log {
        record.set_line(line(format, &parts, &context), &proxy.shared.log);
    }
    let mut response = match local(&serving, &parts, &context) {
        Some(response) => response,
        None => match route(&serving, &parts, &context) {
            Ok((route, service)) => {
                record.metrics = Some(Arc::clone(&service.metrics));
                service.metrics.begin();
                if let Some(line) = record.line_mut() {
                    line.route.clone_from(&route.name);
                }
                serve(
                    proxy,
                    &route,
                    &service,
                    parts,
                    body,
                    &mut context,
                    &mut record,
                )
                .await
            }
            Err(status) => plain(status),
        },
    };
    if response.status().is_client_error() || response.status().is_server_error() {
        show_page(&serving, &mut response);
    }
    record.status = response.status().as_u16();
    record.permits = context.permits;
    if let Some(line) = record.line_mut() {
        line.user = context.user;
    }
    response.body_mut().record = Some(record);
    response
}

/// Builds the request's context, and normalises its path and headers. `None`: the request is ambiguous.
fn context(serving: &Serving, from: From, parts: &mut Parts) -> Option<RequestContext> {
    let mut hosts = parts.headers.get_all(header::HOST).iter();
    let named = hosts.next().cloned();
    let has_two = hosts.next().is_some();
    let address = parts.uri.authority();
    let address = address.map(|it| HeaderValue::from_str(it.as_str()));
    let address = address.transpose().ok()?;
    // If the URI has a host too, it must match the `Host` header.
    let differs = address
        .as_ref()
        .zip(named.as_ref())
        .is_some_and(|(one, other)| !one.as_bytes().eq_ignore_ascii_case(other.as_bytes()));
    let has_two_lengths = parts.headers.contains_key(header::TRANSFER_ENCODING)
        && parts.headers.contains_key(header::CONTENT_LENGTH);
    if has_two || differs || has_two_lengths {
        return None;
    }
    let host = address.or(named)?;
    let name = http::uri::Authority::try_from(host.as_bytes()).ok()?;
    let name = name.host().to_ascii_lowercase();
    if parts.method != Method::OPTIONS || parts.uri.path() != "*" {
        let path = request_path::normalize(parts.uri.path())?;
        if path != parts.uri.path() {
            parts.uri = request_path::with_path(&parts.uri, &path)?;
        }
    }
    headers::normalize(parts);
    parts.headers.insert(header::HOST, host);
    let peer = from.peer.ip().to_canonical();
    let is_proxy = |address: &std::net::IpAddr| serving.trusts(from.port, address);
    let context = RequestContext {
        client: client_of(&parts.headers, peer, is_proxy),
        peer: from.peer,
        is_trusted: is_proxy(&peer),
        port: from.port,
        has_tls: from.has_tls,
        host: name.trim_end_matches('.').to_owned(),
        user: None,
        sent_host: None,
        max_body_bytes: u64::MAX,
        attempts: 1,
        permits: Vec::new(),
    };
    context.drop_untrusted_headers(&mut parts.headers);
    Some(context)
}

/// Responses that precede all routes: ACME HTTP-01 challenges, and the redirect to HTTPS.
fn local(
    serving: &Serving,
    parts: &Parts,
    context: &RequestContext,
) -> Option<Response<ResponseBody>> {
    if let Some(token) = parts.uri.path().strip_prefix(CHALLENGES)
        && let Some(expected) = serving.table.challenges.get(token)
    {
        return Some(Response::new(ResponseBody::whole(expected.clone())));
    }
    if context.has_tls {
        return None;
    }
    let to = serving.entry(context.port)?.to_https?;
    let secure = RequestContext {
        port: to.port,
        has_tls: true,
        host: context.host.clone(),
        user: None,
        sent_host: None,
        permits: Vec::new(),
        ..*context
    };
    let address = secure.address(parts);
    Some(redirect_to(&parts.method, &address, to.redirect))
}

fn route(
    serving: &Serving,
    parts: &Parts,
    context: &RequestContext,
) -> Result<(Arc<Route>, Arc<Service>), StatusCode> {
    let info = RequestInfo {
        host: &context.host,
        path: parts.uri.path(),
        query: parts.uri.query().unwrap_or_default(),
        method: &parts.method,
        headers: &parts.headers,
        client: context.client,
    };
    let routes = serving.routes(context.port, context.has_tls);
    let routes = routes.ok_or(StatusCode::NOT_FOUND)?;
    let route = routes.find(&info).ok_or(StatusCode::NOT_FOUND)?;
    // The service may read `/%2Fadmin` as `/admin`, which another route protects.
    if let Some(path) = &request_path::lenient_reading(info.path) {
        let other = routes.find(&RequestInfo { path, ..info });
        if !other.is_some_and(|other| Arc::ptr_eq(other, route)) {
            return Err(StatusCode::BAD_REQUEST);
        }
    }
    let service = route
        .service
        .as_ref()
        .and_then(|it| serving.services.get(it));
    let service = service.ok_or(StatusCode::NOT_FOUND)?;
    Ok((Arc::clone(route), Arc::clone(service)))
}

/// Passes a request through the middlewares of its route, and the response back.
async fn serve(
    proxy: &Proxy,
    route: &Route,
    service: &Arc<Service>,
    mut parts: Parts,
    body: Incoming,
    context: &mut RequestContext,
    record: &mut Record,
) -> Response<ResponseBody> {
    let before = Before::new(&parts.headers);
    let mut passed = 0;
    let mut local = None;
    for middleware in &route.middlewares {
        local = match middleware.forward_auth() {
            Some(auth) => subrequests::before(proxy, auth, &mut parts, context).await,
            None => middleware.before(&mut parts, context).await,
        };
        passed += 1;
        if local.is_some() {
            break;
        }
    }
    let mut response = match local {
        Some(response) => response,
        None => forward(proxy, service, parts, body, context, record).await,
    };
    for middleware in route.middlewares[..passed].iter().rev() {
        response = match middleware.error_page(response.status()) {
            Some((service, path)) => {
                subrequests::error_page(proxy, service, &path, response, context).await
            }
            None => after(middleware, &before, response, context),
        };
    }
    response
}

async fn forward(
    proxy: &Proxy,
    service: &Arc<Service>,
    mut parts: Parts,
    body: Incoming,
    context: &mut RequestContext,
    record: &mut Record,
) -> Response<ResponseBody> {
    let upgrade = headers::upgrade(&parts);
    // Middlewares may have set some.
    drop_hop_headers(&mut parts.headers);
    parts.headers.remove(header::EXPECT);
    context.forward(&mut parts.headers);
    if let Some(host) = context.sent_host.take() {
        parts.headers.insert(header::HOST, host);
    }
    let cookie = service.spec.sticky.as_ref();
    let cookie = cookie.and_then(|sticky| cookie_value(&parts.headers, &sticky.cookie));
    let client = upgrade.map(|protocol| {
        let connection = HeaderValue::from_static("upgrade");
        parts.headers.insert(header::CONNECTION, connection);
        parts.headers.insert(header::UPGRADE, protocol);
        let tunnel = parts.extensions.remove::<Tunnel>();
        parts.extensions.remove::<OnUpgrade>().zip(tunnel)
    });
    let left = context.max_body_bytes;
    let request = Request::from_parts(parts, RequestBody::Client { body, left });
    let options = SendOptions {
        cookie: cookie.as_deref(),
        attempts: context.attempts,
    };
    let sent = match proxy.send(service, request, &options).await {
        Ok(sent) => sent,
        Err(status) => return plain(status),
    };
    if let Some(line) = record.line_mut() {
        line.service.clone_from(&service.name);
        line.task = sent.task.upstream.address.to_string();
    }
    let set_cookie = match &service.spec.sticky {
        Some(sticky) if cookie.as_deref() != Some(&sent.task.mark) => {
            Some(new_cookie(sticky, &sent.task.mark))
        }
        _ => None,
    };
    let mut response = to_client(sent, client.flatten());
    if let Some(cookie) = set_cookie.and_then(|cookie| HeaderValue::from_str(&cookie).ok()) {
        response.headers_mut().append(header::SET_COOKIE, cookie);
    }
    response
}

/// The response for the client. After a protocol upgrade, bytes are copied in both directions.
fn to_client(sent: Sent, client: Option<(OnUpgrade, Tunnel)>) -> Response<ResponseBody> {
    let mut response = sent.response;
    if response.status() != StatusCode::SWITCHING_PROTOCOLS {
        drop_hop_headers(response.headers_mut());
        return response.map(|body| ResponseBody::passed(body, sent.connection));
    }
    let Some((client, tunnel)) = client else {
        return plain(StatusCode::BAD_GATEWAY);
    };
    let task = hyper::upgrade::on(&mut response);
    tokio::spawn(async move {
        let (Ok(client), Ok(task)) = tokio::join!(client, task) else {
            return;
        };
        let (mut client, mut task) = (TokioIo::new(client), TokioIo::new(task));
        // It ends with either side. The kernel detects a dead peer.
        let _ = tokio::io::copy_bidirectional(&mut client, &mut task).await;
        drop(tunnel);
    });
    response.map(|_| ResponseBody::whole(bytes::Bytes::new()))
}

fn cookie_value(headers: &HeaderMap, name: &str) -> Option<String> {
    let cookies = headers.get_all(header::COOKIE).iter();
    let cookies = cookies.filter_map(|value| value.to_str().ok());
    let mut pairs = cookies.flat_map(|value| value.split(';'));
    pairs.find_map(|pair| {
        let (key, value) = pair.trim().split_once('=')?;
        (key == name).then(|| value.to_owned())
    })
}

fn new_cookie(sticky: &Sticky, mark: &str) -> String {
    let mut cookie = format!("{}={mark}; Path=/", sticky.cookie);
    if sticky.is_http_only {
        cookie.push_str("; HttpOnly");
    }
    if sticky.is_secure {
        cookie.push_str("; Secure");
    }
    cookie
}

/// Applies the swarm's error page to errors that the proxy itself generated.
fn show_page(serving: &Serving, response: &mut Response<ResponseBody>) {
    let Some(page) = &serving.table.error_page else {
        return;
    };
    if !response.body().is_own() {
        return;
    }
    let status = response.status();
    let words = status.canonical_reason().unwrap_or_default();
    let page = page
        .replace("{status}", status.as_str())
        .replace("{text}", words);
    *response.body_mut() = ResponseBody::whole(page);
    let html = HeaderValue::from_static("text/html; charset=utf-8");
    response.headers_mut().insert(header::CONTENT_TYPE, html);
}

fn line(format: LogFormat, parts: &Parts, context: &RequestContext) -> Line {
    let path = parts.uri.path_and_query().map_or("/", |path| path.as_str());
    Line {
        format,
        client: context.client,
        user: None,
        host: context.host.clone(),
        request: format!("{} {path} {:?}", parts.method, parts.version),
        referrer: header_text(&parts.headers, header::REFERER),
        agent: header_text(&parts.headers, header::USER_AGENT),
        route: String::new(),
        service: String::new(),
        task: String::new(),
    }
}
