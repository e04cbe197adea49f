//! Middlewares that rewrite a request's path. The service gets a stripped prefix in `X-Forwarded-Prefix`, and a
//! replaced path in `X-Replaced-Path`.

use http::request::Parts;
use http::{HeaderName, HeaderValue};

use super::MiddlewareError;
use crate::pattern::Pattern;
use crate::request_path::{decode_unreserved, has_dot_segment, normalize_encoding, with_path};
use crate::table::Middleware;

const PREFIX: HeaderName = HeaderName::from_static("x-forwarded-prefix");
const REPLACED: HeaderName = HeaderName::from_static("x-replaced-path");

#[derive(Debug)]
pub enum Change {
    Strip(Vec<String>),
    StripPattern(Vec<Pattern>),
    Add(String),
    Replace(String),
    ReplacePattern(Pattern, String),
}

/// Marks a request whose whole path was stripped. It is sent as `/`, but the next change starts from nothing.
#[derive(Clone, Copy)]
struct EmptyPath;

impl Change {
    pub fn new(middleware: &Middleware) -> Result<Self, MiddlewareError> {
        Ok(match middleware {
            Middleware::StripPrefix(prefixes) => Self::Strip(
                prefixes
                    .iter()
                    .map(|it| normalize_encoding(it).into())
                    .collect(),
            ),
            Middleware::StripPattern(patterns) => {
                let anchored = |pattern: &String| Pattern::new(&format!("^(?:{pattern})"));
                Self::StripPattern(patterns.iter().map(anchored).collect::<Result<_, _>>()?)
            }
            Middleware::AddPrefix(prefix) => Self::Add(prefix.clone()),
            Middleware::ReplacePath(path) => Self::Replace(path.clone()),
            Middleware::ReplacePathPattern {
                pattern,
                replacement,
            } => Self::ReplacePattern(Pattern::new(pattern)?, replacement.clone()),
            other => return Err(MiddlewareError::Address(format!("{other:?}"))),
        })
    }

    /// Whether the request may proceed. Stripping `/api` from `/api../x` makes a dot segment that no rule has seen.
    pub fn apply(&self, parts: &mut Parts) -> bool {
        self.rewrite(parts);
        !has_dot_segment(parts.uri.path())
    }

    fn rewrite(&self, parts: &mut Parts) {
        let path = if parts.extensions.get::<EmptyPath>().is_some() {
            ""
        } else {
            parts.uri.path()
        };
        let cut = |rest: &str| {
            let prefix = decode_unreserved(&path[..path.len() - rest.len()]);
            let rest = rest.strip_prefix("%2F").unwrap_or(rest);
            Some((rest.to_owned(), PREFIX, prefix))
        };
        let changed = match self {
            Self::Strip(prefixes) => prefixes
                .iter()
                .find_map(|prefix| path.strip_prefix(prefix.as_str()))
                .and_then(cut),
            Self::StripPattern(patterns) => patterns
                .iter()
                .find_map(|pattern| pattern.replace(path, ""))
                .and_then(|rest| cut(&rest)),
            Self::Add(prefix) => {
                let path = format!("{prefix}{path}");
                set_path(parts, &path);
                return;
            }
            Self::Replace(to) => Some((to.clone(), REPLACED, path.to_owned())),
            Self::ReplacePattern(pattern, replacement) => pattern
                .replace(path, replacement)
                .map(|to| (to, REPLACED, path.to_owned())),
        };
        if let Some((to, name, was)) = changed
            && set_path(parts, &to)
            && let Ok(was) = HeaderValue::from_bytes(was.as_bytes())
        {
            parts.headers.append(name, was);
        }
    }
}

/// The query stays. A path that no address can have changes nothing.
fn set_path(parts: &mut Parts, path: &str) -> bool {
    match path {
        "" => parts.extensions.insert(EmptyPath),
        _ => parts.extensions.remove(),
    };
    let path = &format!("/{}", path.strip_prefix('/').unwrap_or(path));
    with_path(&parts.uri, path)
        .map(|changed| parts.uri = changed)
        .is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(middleware: &Middleware, from: &str, to: &str, header: Option<(&HeaderName, &str)>) {
        let (mut parts, ()) = http::Request::get(from).body(()).unwrap().into_parts();
        assert!(Change::new(middleware).unwrap().apply(&mut parts));
        assert_eq!(parts.uri, to);
        if let Some((name, value)) = header {
            assert_eq!(parts.headers[name], value);
        } else {
            assert!(parts.headers.is_empty());
        }
    }

    #[test]
    fn paths_change_and_say_so() {
        let strip = Middleware::StripPrefix(vec!["/api".to_owned(), "/x/".to_owned()]);
        check(&strip, "/api/v1?a=1", "/v1?a=1", Some((&PREFIX, "/api")));
        check(&strip, "/api", "/", Some((&PREFIX, "/api")));
        check(&strip, "/x/y", "/y", Some((&PREFIX, "/x/")));
        check(&strip, "/b/api", "/b/api", None);
        let pattern = Middleware::StripPattern(vec!["/v[0-9]+".to_owned()]);
        check(&pattern, "/v12/a", "/a", Some((&PREFIX, "/v12")));
        check(&pattern, "/a/v12", "/a/v12", None);
        check(
            &Middleware::AddPrefix("/app".to_owned()),
            "/a?b",
            "/app/a?b",
            None,
        );
        let replace = Middleware::ReplacePath("/one".to_owned());
        check(&replace, "/a", "/one", Some((&REPLACED, "/a")));
        let replace = Middleware::ReplacePathPattern {
            pattern: "^/old/(.*)".to_owned(),
            replacement: "/new/$1".to_owned(),
        };
        check(&replace, "/old/a", "/new/a", Some((&REPLACED, "/old/a")));
        check(&replace, "/a", "/a", None);
    }

    #[test]
    fn a_prefix_that_is_not_ascii_is_forwarded() {
        let strip = Middleware::StripPrefix(vec!["/bücher".to_owned()]);
        check(&strip, "/b%C3%BCcher/1", "/1", Some((&PREFIX, "/bücher")));
    }
}
