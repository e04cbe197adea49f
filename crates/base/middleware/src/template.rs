//! Texts with Caddy's request placeholders, such as `https://{host}{uri}`.

use http::request::Parts;

use crate::context::RequestContext;

type Placeholder = fn(&Parts, &RequestContext) -> String;

/// By the short name, and the name below `http.request.`.
const PLACEHOLDERS: [(&str, &str, Placeholder); 9] = [
    ("host", "host", |_, context| context.host.clone()),
    ("hostport", "hostport", |_, context| {
        context.host_with_port().to_owned()
    }),
    ("method", "method", |parts, _| parts.method.to_string()),
    ("path", "uri.path", |parts, _| parts.uri.path().to_owned()),
    ("query", "uri.query", |parts, _| {
        parts.uri.query().unwrap_or_default().to_owned()
    }),
    ("?query", "uri.prefixed_query", |parts, _| {
        parts
            .uri
            .query()
            .map(|it| format!("?{it}"))
            .unwrap_or_default()
    }),
    ("remote_host", "remote.host", |_, context| {
        context.peer.ip().to_canonical().to_string()
    }),
    ("scheme", "scheme", |_, context| context.scheme().to_owned()),
    ("uri", "uri", |parts, _| {
        parts
            .uri
            .path_and_query()
            .map_or("/", |it| it.as_str())
            .to_owned()
    }),
];

/// Literal texts, each with the placeholder that follows it.
#[derive(Debug)]
pub struct Template(Vec<(String, Option<Placeholder>)>);

impl Template {
    /// # Errors
    /// Names a placeholder that is not supported. Braces around anything but a name are text.
    pub fn new(text: &str) -> Result<Self, String> {
        let is_name = |name: &str| {
            !name.is_empty()
                && name
                    .chars()
                    .all(|it| it.is_ascii_alphanumeric() || "._-?$%[]".contains(it))
        };
        let mut parts = Vec::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('{') {
            let Some((name, after)) = after.split_once('}').filter(|(name, _)| is_name(name))
            else {
                parts.push((format!("{before}{{"), None));
                rest = after;
                continue;
            };
            let known = PLACEHOLDERS
                .iter()
                .find(|it| it.0 == name || name.strip_prefix("http.request.") == Some(it.1));
            let known = known.ok_or_else(|| format!("unsupported placeholder {{{name}}}"))?;
            parts.push((before.to_owned(), Some(known.2)));
            rest = after;
        }
        parts.push((rest.to_owned(), None));
        Ok(Self(parts))
    }

    /// Whether it has no placeholder.
    #[must_use]
    pub fn is_literal(&self) -> bool {
        self.0.iter().all(|(_, placeholder)| placeholder.is_none())
    }

    pub fn render(&self, parts: &Parts, context: &RequestContext) -> String {
        let mut text = String::new();
        for (literal, placeholder) in &self.0 {
            text.push_str(literal);
            text.extend(placeholder.map(|value| value(parts, context)));
        }
        text
    }
}
