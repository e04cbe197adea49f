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

use crate::context::{Visit, client_of};
use crate::middlewares::{Before, after, plain, redirect_to};
use crate::proxy::{Proxy, Sent, Wishes};
use crate::record::{Line, Record, header_text};
use crate::request_body::Question;
use crate::request_path;
use crate::response_body::Answer;
use crate::routes::{Asked, Route};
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

pub(crate) async fn answer(
    proxy: &Proxy,
    from: From,
    request: Request<Incoming>,
) -> Response<Answer> {
    let serving = proxy.shared.serving();
    let mut record = Box::new(Record::new());
    let (mut parts, body) = request.into_parts();
    let Some(mut visit) = visit(&serving, from, &mut parts) else {
        let mut refusal = plain(StatusCode::BAD_REQUEST);
        let close = HeaderValue::from_static("close");
        refusal.headers_mut().insert(header::CONNECTION, close);
        return refusal;
    };
    if let Some(format) = serving.table.log {
        record.set_line(line(format, &parts, &visit), &proxy.shared.log);
    }
    let mut answer = match own(&serving, &parts, &visit) {
        Some(answer) => answer,
        None => match route(&serving, &parts, &visit) {
            Ok((route, service)) => {
                record.figures = Some(Arc::clone(&service.figures));
                service.figures.begin();
                if let Some(line) = record.line_mut() {
                    line.route.clone_from(&route.name);
                }
                serve(
                    proxy,
                    &route,
                    &service,
                    parts,
                    body,
                    &mut visit,
                    &mut record,
                )
                .await
            }
            Err(status) => plain(status),
        },
    };
    if answer.status().is_client_error() || answer.status().is_server_error() {
        show_page(&serving, &mut answer);
    }
    record.status = answer.status().as_u16();
    record.places = visit.places;
    if let Some(line) = record.line_mut() {
        line.user = visit.user;
    }
    answer.body_mut().record = Some(record);
    answer
}

/// Builds the request's context, and normalises its path and headers. `None`: the request is ambiguous.
fn visit(serving: &Serving, from: From, parts: &mut Parts) -> Option<Visit> {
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
    let visit = Visit {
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
        places: Vec::new(),
    };
    visit.drop_claims(&mut parts.headers);
    Some(visit)
}

/// Responses that precede all routes: ACME HTTP-01 challenges, and the redirect to HTTPS.
fn own(serving: &Serving, parts: &Parts, visit: &Visit) -> Option<Response<Answer>> {
    if let Some(token) = parts.uri.path().strip_prefix(CHALLENGES)
        && let Some(expected) = serving.table.challenges.get(token)
    {
        return Some(Response::new(Answer::whole(expected.clone())));
    }
    if visit.has_tls {
        return None;
    }
    let to = serving.entry(visit.port)?.to_https?;
    let secure = Visit {
        port: to.port,
        has_tls: true,
        host: visit.host.clone(),
        user: None,
        sent_host: None,
        places: Vec::new(),
        ..*visit
    };
    let address = secure.address(parts);
    Some(redirect_to(&parts.method, &address, to.redirect))
}

fn route(
    serving: &Serving,
    parts: &Parts,
    visit: &Visit,
) -> Result<(Arc<Route>, Arc<Service>), StatusCode> {
    let asked = Asked {
        host: &visit.host,
        path: parts.uri.path(),
        query: parts.uri.query().unwrap_or_default(),
        method: &parts.method,
        headers: &parts.headers,
        client: visit.client,
    };
    let routes = serving.routes(visit.port, visit.has_tls);
    let routes = routes.ok_or(StatusCode::NOT_FOUND)?;
    let route = routes.find(&asked).ok_or(StatusCode::NOT_FOUND)?;
    // The service may read `/%2Fadmin` as `/admin`, which another route protects.
    if let Some(path) = &request_path::lenient_reading(asked.path) {
        let other = routes.find(&Asked { path, ..asked });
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

/// Takes a request through the middlewares of its route, and the response back.
async fn serve(
    proxy: &Proxy,
    route: &Route,
    service: &Arc<Service>,
    mut parts: Parts,
    body: Incoming,
    visit: &mut Visit,
    record: &mut Record,
) -> Response<Answer> {
    let before = Before::new(&parts.headers);
    let mut passed = 0;
    let mut own = None;
    for step in &route.steps {
        own = match step.asks() {
            Some(ask) => subrequests::before(proxy, ask, &mut parts, visit).await,
            None => step.before(&mut parts, visit).await,
        };
        passed += 1;
        if own.is_some() {
            break;
        }
    }
    let mut answer = match own {
        Some(answer) => answer,
        None => forward(proxy, service, parts, body, visit, record).await,
    };
    for step in route.steps[..passed].iter().rev() {
        answer = match step.error_page(answer.status()) {
            Some((service, path)) => {
                subrequests::error_page(proxy, service, &path, answer, visit).await
            }
            None => after(step, &before, answer, visit),
        };
    }
    answer
}

async fn forward(
    proxy: &Proxy,
    service: &Arc<Service>,
    mut parts: Parts,
    body: Incoming,
    visit: &mut Visit,
    record: &mut Record,
) -> Response<Answer> {
    let upgrade = headers::upgrade(&parts);
    // Middlewares may have set some.
    drop_hop_headers(&mut parts.headers);
    parts.headers.remove(header::EXPECT);
    visit.forward(&mut parts.headers);
    if let Some(host) = visit.sent_host.take() {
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
    let left = visit.max_body_bytes;
    let request = Request::from_parts(parts, Question::Client { body, left });
    let wishes = Wishes {
        cookie: cookie.as_deref(),
        attempts: visit.attempts,
    };
    let sent = match proxy.send(service, request, &wishes).await {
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
    let mut answer = take_over(sent, client.flatten());
    if let Some(cookie) = set_cookie.and_then(|cookie| HeaderValue::from_str(&cookie).ok()) {
        answer.headers_mut().append(header::SET_COOKIE, cookie);
    }
    answer
}

/// The response for the client. After a protocol upgrade, bytes are copied in both directions.
fn take_over(sent: Sent, client: Option<(OnUpgrade, Tunnel)>) -> Response<Answer> {
    let mut response = sent.response;
    if response.status() != StatusCode::SWITCHING_PROTOCOLS {
        drop_hop_headers(response.headers_mut());
        return response.map(|body| Answer::passed(body, sent.lease));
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
        // It ends with either side; a host that is gone is noticed by the kernel.
        let _ = tokio::io::copy_bidirectional(&mut client, &mut task).await;
        drop(tunnel);
    });
    response.map(|_| Answer::whole(bytes::Bytes::new()))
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
fn show_page(serving: &Serving, answer: &mut Response<Answer>) {
    let Some(page) = &serving.table.error_page else {
        return;
    };
    if !answer.body().is_own() {
        return;
    }
    let status = answer.status();
    let words = status.canonical_reason().unwrap_or_default();
    let page = page
        .replace("{status}", status.as_str())
        .replace("{text}", words);
    *answer.body_mut() = Answer::whole(page);
    let html = HeaderValue::from_static("text/html; charset=utf-8");
    answer.headers_mut().insert(header::CONTENT_TYPE, html);
}

fn line(format: LogFormat, parts: &Parts, visit: &Visit) -> Line {
    let path = parts.uri.path_and_query().map_or("/", |path| path.as_str());
    Line {
        format,
        client: visit.client,
        user: None,
        host: visit.host.clone(),
        request: format!("{} {path} {:?}", parts.method, parts.version),
        referrer: header_text(&parts.headers, header::REFERER),
        agent: header_text(&parts.headers, header::USER_AGENT),
        route: String::new(),
        service: String::new(),
        task: String::new(),
    }
}
