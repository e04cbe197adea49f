//! The cookie of sticky sessions.

use http::{HeaderMap, header};
use skep_middleware::table::Sticky;

pub(super) fn cookie_value(headers: &HeaderMap, name: &str) -> Option<String> {
    let cookies = headers.get_all(header::COOKIE).iter();
    let mut pairs = cookies.flat_map(|value| value.as_bytes().split(|byte| *byte == b';'));
    pairs.find_map(|pair| {
        let (key, value) = str::from_utf8(pair).ok()?.trim().split_once('=')?;
        (key == name).then(|| value.to_owned())
    })
}

pub(super) fn new_cookie(sticky: &Sticky, mark: &str) -> String {
    let mut cookie = format!("{}={mark}", sticky.cookie);
    if !sticky.attributes.contains_key("Path") {
        cookie.push_str("; Path=/");
    }
    cookie.extend(
        sticky
            .attributes
            .iter()
            .map(|(name, value)| format!("; {name}={value}")),
    );
    if sticky.is_http_only {
        cookie.push_str("; HttpOnly");
    }
    if sticky.is_secure {
        cookie.push_str("; Secure");
    }
    cookie
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_cookie_need_not_be_ascii() {
        let cookies = http::HeaderValue::from_bytes(b"city=K\xf6ln; task=a").unwrap();
        assert_eq!(
            cookie_value(&HeaderMap::from_iter([(header::COOKIE, cookies)]), "task").unwrap(),
            "a"
        );
    }
}
