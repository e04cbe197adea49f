//! Fuzz targets for input from users and containers.

use http::{HeaderMap, HeaderValue, Method, Uri, header};

use crate::engine_routes::EngineRoute;
use crate::identity::cookie;
use crate::request_path::RequestPath;
use crate::same_site;
use crate::team::SESSION_COOKIE;
use crate::terminal::ShellPid;

/// A request's path and headers, and the first words of a terminal.
pub fn dashboard_request(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    if let Some(path) = RequestPath::parse(&text) {
        for method in [Method::GET, Method::POST] {
            let _ = EngineRoute::find(&method, &path);
        }
        assert_eq!(RequestPath::parse(&path.to_string()), Some(path));
    }
    let half = bytes.len() / 2;
    let mut number = ShellPid::Awaited(Vec::new());
    let shown = [number.read(&bytes[..half]), number.read(&bytes[half..])].concat();
    assert!(shown.len() <= bytes.len());
    let Ok(value) = HeaderValue::from_bytes(bytes) else {
        return;
    };
    let mut headers = HeaderMap::new();
    for name in [header::HOST, header::ORIGIN, header::COOKIE] {
        headers.insert(name, value.clone());
    }
    let _ = cookie(&headers, SESSION_COOKIE);
    let uri = Uri::try_from(bytes).unwrap_or_default();
    let _ = same_site::check(&Method::POST, &uri, &headers, true);
}
