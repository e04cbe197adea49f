//! Handles one HTTP request, from its head to the head of its response.

mod error_page;
mod head;
mod headers;
mod sticky;
mod subrequests;

use std::net::SocketAddr;
use std::sync::Arc;

use http::request::Parts;
use http::{HeaderValue, Request, Response, StatusCode, header};
use hyper::body::Incoming;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use skep_middleware::client_certificate::Chain;
use skep_middleware::context::RequestContext;
use skep_middleware::matcher::RequestInfo;
use skep_middleware::middlewares::to_scheme;
use skep_middleware::request_path;
use skep_middleware::table::{LogFormat, Scheme, TlsPolicy};

use crate::failure::Failure;
use crate::proxy::{Proxy, SendOptions, Sent};
use crate::record::{Line, Record, header_text};
use crate::request_body::RequestBody;
use crate::response_body::ResponseBody;
use crate::responses::{Before, after, plain};
use crate::routes::Route;
use crate::services::Service;
use crate::shared::Serving;
use error_page::maintenance_page;
use headers::{drop_hop_headers, is_stream};
use sticky::{cookie_value, new_cookie};

const CHALLENGES: &str = "/.well-known/acme-challenge/";

/// The connection on which a request came.
#[derive(Clone, Debug)]
pub(crate) struct From {
    pub peer: SocketAddr,
    pub port: u16,
    pub has_tls: bool,
    /// Whether a load balancer has terminated TLS, according to its PROXY protocol header.
    pub has_offloaded_tls: bool,
    pub client_chain: Option<Chain>,
    /// The restrictions that its handshake has passed.
    pub tls_policy: Option<Arc<TlsPolicy>>,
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
    let body = RequestBody::of_client(body, parts.version);
    let Some(mut context) = head::context(&serving, &from, &mut parts) else {
        let mut refusal = plain(StatusCode::BAD_REQUEST);
        let close = HeaderValue::from_static("close");
        refusal.headers_mut().insert(header::CONNECTION, close);
        return refusal;
    };
    if let Some(format) = serving.table.log {
        record.set_line(line(format, &parts, &context), &proxy.shared.log);
    }
    let mut response = match local(&serving, &parts, &mut context) {
        Some(response) => response,
        None if from.has_tls
            && serving.tls_policy(from.port, &context.host) != from.tls_policy.as_deref() =>
        {
            let mut refusal = plain(StatusCode::MISDIRECTED_REQUEST);
            refusal
                .headers_mut()
                .insert(header::CONNECTION, HeaderValue::from_static("close"));
            refusal
        }
        None => match route(&serving, &parts, &context) {
            // It is not counted, so that it raises no alert.
            Ok((_, service)) if service.spec.maintenance.is_some() => maintenance_page(&service),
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
        error_page::show_page(&serving, &mut response);
    }
    record.set_status(response.status().as_u16());
    record.permits = context.permits;
    if let Some(line) = record.line_mut() {
        line.user = context.user;
    }
    response.body_mut().record = Some(record);
    response
}

/// Responses that precede all routes: ACME HTTP-01 challenges, and the redirect to HTTPS.
fn local(
    serving: &Serving,
    parts: &Parts,
    context: &mut RequestContext,
) -> Option<Response<ResponseBody>> {
    if let Some(token) = parts.uri.path().strip_prefix(CHALLENGES)
        && let Some(expected) = serving.table.challenges.get(token)
    {
        return Some(Response::new(ResponseBody::whole(expected.clone())));
    }
    if context.has_tls {
        return None;
    }
    let entry = serving.entry(context.port)?;
    let to = entry.to_https?;
    let route = serving
        .routes(context.port, false)
        .and_then(|it| it.find(&context.info(parts)));
    if route.is_some_and(|it| entry.not_redirected.contains(&it.name)) {
        return None;
    }
    if context.client_scheme() == "https" {
        // A trusted proxy has terminated TLS, so the routes of the redirect's target apply.
        (context.port, context.has_tls) = (to.port, true);
        return None;
    }
    Some(to_scheme(parts, context, "https", Some(to.port), to.redirect).map(ResponseBody::whole))
}

fn route(
    serving: &Serving,
    parts: &Parts,
    context: &RequestContext,
) -> Result<(Arc<Route>, Arc<Service>), StatusCode> {
    let info = context.info(parts);
    // A browser may reuse a connection for a domain that has a TCP route (RFC 9110, 15.5.20).
    let missing =
        || match context.has_tls && serving.stream(context.port, Some(&context.host)).is_some() {
            true => StatusCode::MISDIRECTED_REQUEST,
            false => StatusCode::NOT_FOUND,
        };
    let routes = serving
        .routes(context.port, context.has_tls)
        .ok_or_else(missing)?;
    let route = routes.find(&info).ok_or_else(missing)?;
    // The service may read `/%2Fadmin` as `/admin`, which another route protects.
    for path in request_path::other_readings(info.path) {
        let other = routes.find(&RequestInfo {
            path: &path,
            ..info
        });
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
    mut body: RequestBody,
    context: &mut RequestContext,
    record: &mut Record,
) -> Response<ResponseBody> {
    let before = Before::new(&parts.headers);
    let mut passed = Vec::new();
    let mut local = None;
    for middleware in &route.middlewares {
        let info = context.info(&parts);
        if middleware.is_ambiguous_for(&info) {
            local = Some(plain(StatusCode::BAD_REQUEST));
            break;
        }
        let Some(middleware) = middleware.for_request(&info) else {
            continue;
        };
        // Subrequests are boxed, or every request would allocate and copy their state.
        local = match middleware.forward_auth() {
            Some(auth) => {
                Box::pin(subrequests::before(
                    proxy, auth, &mut parts, &mut body, context,
                ))
                .await
            }
            None => middleware
                .before(&mut parts, context)
                .await
                .map(|it| it.map(ResponseBody::whole)),
        };
        passed.push(middleware);
        if local.is_some() {
            break;
        }
    }
    let mut response = match local {
        Some(response) => response,
        None => forward(proxy, service, parts, body, context, record).await,
    };
    for cookie in context.cookies.drain(..) {
        response.headers_mut().append(header::SET_COOKIE, cookie);
    }
    for middleware in passed.into_iter().rev() {
        response = match middleware.error_page(response.status()) {
            Some((service, path)) => {
                Box::pin(subrequests::error_page(
                    proxy, service, &path, response, context,
                ))
                .await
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
    mut body: RequestBody,
    context: &mut RequestContext,
    record: &mut Record,
) -> Response<ResponseBody> {
    let upgrade = headers::upgrade(&parts);
    // Middlewares may have set some.
    drop_hop_headers(&mut parts.headers);
    // hyper reports no informational responses of HTTP/2.
    if service.spec.scheme == Scheme::H2c {
        parts.headers.remove(header::EXPECT);
    }
    parts.headers.remove(header::PROXY_AUTHORIZATION);
    context.append_peer(&mut parts.headers);
    let cookie = service.spec.sticky.as_ref();
    let cookie = cookie.and_then(|sticky| cookie_value(&parts.headers, &sticky.cookie));
    let client = upgrade.map(|protocol| {
        let connection = HeaderValue::from_static("Upgrade");
        parts.headers.insert(header::CONNECTION, connection);
        parts.headers.insert(header::UPGRADE, protocol);
        let tunnel = parts.extensions.remove::<Tunnel>();
        parts.extensions.remove::<OnUpgrade>().zip(tunnel)
    });
    match &mut body {
        RequestBody::Client { left, .. } => *left = context.max_body_bytes,
        RequestBody::Whole(bytes) if bytes.len() as u64 > context.max_body_bytes => {
            return plain(StatusCode::PAYLOAD_TOO_LARGE);
        }
        RequestBody::Whole(_) | RequestBody::Recorded(_) | RequestBody::Replayed(..) => {}
    }
    let is_http1 = parts.version == http::Version::HTTP_11;
    // Without the header, hyper drops the chunked body of a GET.
    if is_http1 && hyper::body::Body::size_hint(&body).exact().is_none() {
        parts.headers.insert(
            header::TRANSFER_ENCODING,
            HeaderValue::from_static("chunked"),
        );
    }
    let mut request = Request::from_parts(parts, body);
    let is_released = RequestBody::await_continue(&mut request);
    let options = SendOptions {
        cookie: cookie.as_deref(),
        attempts: context.attempts,
    };
    let mut sent = match proxy.send(service, request, &options).await {
        Ok(sent) => sent,
        Err(failure) => return fail(proxy, service, failure, record),
    };
    if let Some(line) = record.line_mut() {
        line.service.clone_from(&service.name);
        line.task = sent.task.upstream.address.to_string();
    }
    record.task_in_use =
        (!is_stream(sent.response.headers())).then(|| Arc::clone(&sent.task.in_use));
    let set_cookie = match &service.spec.sticky {
        Some(sticky) if cookie.as_deref() != Some(&sent.task.mark) => {
            Some(new_cookie(sticky, &sent.task.mark))
        }
        _ => None,
    };
    // Both connections still await the body, and would take the next request for it.
    let is_body_unsent = is_released.is_some_and(|it| !*it.borrow());
    sent.connection.take_if(|_| is_body_unsent);
    let mut response =
        to_client(sent, client.flatten()).unwrap_or_else(|it| fail(proxy, service, it, record));
    if is_body_unsent && is_http1 {
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(header::CONNECTION, close);
    }
    if let Some(cookie) =
        set_cookie.and_then(|cookie| HeaderValue::from_bytes(cookie.as_bytes()).ok())
    {
        response.headers_mut().append(header::SET_COOKIE, cookie);
    }
    response
}

/// Logs the reason, which the client does not get.
fn fail(
    proxy: &Proxy,
    service: &Service,
    failure: Failure,
    record: &mut Record,
) -> Response<ResponseBody> {
    proxy.shared.failure_log.write(&service.name, &failure);
    if let Some(line) = record.line_mut() {
        line.service.clone_from(&service.name);
        line.task = failure.task.map(|it| it.to_string()).unwrap_or_default();
        line.error = Some(failure.reason);
    }
    plain(failure.status)
}

/// The response for the client. After a protocol upgrade, bytes are copied in both directions.
fn to_client(
    sent: Sent,
    client: Option<(OnUpgrade, Tunnel)>,
) -> Result<Response<ResponseBody>, Failure> {
    let mut response = sent.response;
    if response.status() != StatusCode::SWITCHING_PROTOCOLS {
        drop_hop_headers(response.headers_mut());
        return Ok(response.map(|body| ResponseBody::passed(body, sent.connection)));
    }
    let Some((client, tunnel)) = client else {
        let task = Some(sent.task.upstream.address);
        return Err(Failure::bad_gateway(task, "unrequested protocol upgrade"));
    };
    let task = hyper::upgrade::on(&mut response);
    skep_async::spawn(async move {
        let (Ok(client), Ok(task)) = tokio::join!(client, task) else {
            return;
        };
        let (mut client, mut task) = (TokioIo::new(client), TokioIo::new(task));
        // It ends with either side. The kernel detects a dead peer.
        let _ = tokio::io::copy_bidirectional(&mut client, &mut task).await;
        drop(tunnel);
    });
    Ok(response.map(|_| ResponseBody::whole(bytes::Bytes::new())))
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
        error: None,
    }
}
