//! The path of a request, decoded once. Rules see only its segments, and the engine gets them re-encoded, so no
//! spelling can mean one route here and another one there.

use std::fmt;

use http::Method;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// What is encoded in a segment: all but the characters of names and image references.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b':')
    .remove(b'@');

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RequestPath(Vec<String>);

impl RequestPath {
    /// Splits at slashes, drops empty segments and then decodes, as the engine does. `None` if it is not UTF-8, or
    /// has `.` or `..`, which a dockerd would resolve.
    pub(crate) fn parse(path: &str) -> Option<Self> {
        let decode = |segment| {
            let segment = percent_decode_str(segment).decode_utf8().ok()?;
            let has_dots = segment.split('/').any(|part| matches!(part, "." | ".."));
            (!has_dots).then(|| segment.into_owned())
        };
        let segments = path.split('/').filter(|segment| !segment.is_empty());
        segments.map(decode).collect::<Option<_>>().map(Self)
    }

    pub(crate) fn first(&self) -> &str {
        self.0.first().map_or("", String::as_str)
    }

    /// The path without its first segments.
    pub(crate) fn skip(&self, count: usize) -> Self {
        Self(self.0.iter().skip(count).cloned().collect())
    }

    /// Moves a path of Docker's clients, `/v1.43/…` or `/_ping`, to `/api/…`.
    pub(crate) fn below_api(mut self) -> Self {
        let numbers = self
            .first()
            .strip_prefix('v')
            .and_then(|text| text.split_once('.'));
        let is_number = |text: &str| text.parse::<u16>().is_ok();
        if numbers.is_some_and(|(major, minor)| is_number(major) && is_number(minor)) {
            self.0[0] = "api".to_owned();
        } else if self.0 == ["_ping"] {
            self.0.insert(0, "api".to_owned());
        }
        self
    }

    /// Whether this is a route such as `GET images/**/json`.
    pub(crate) fn matches(&self, method: &Method, route: &str) -> bool {
        self.captured(method, route).is_some()
    }

    /// What the wildcards of such a route match.
    pub(crate) fn captured(&self, method: &Method, route: &str) -> Option<String> {
        skep_objects::api::route::capture(route, method.as_str(), &self.0)
    }

    /// A path such as `services/web/logs` for another object.
    pub(crate) fn with_object(&self, id: &str) -> Self {
        let mut segments = self.0.clone();
        segments.splice(1..2, [id.to_owned()]);
        Self(segments)
    }
}

/// The canonical spelling, without a leading slash.
impl fmt::Display for RequestPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, segment) in self.0.iter().enumerate() {
            let slash = if at == 0 { "" } else { "/" };
            write!(f, "{slash}{}", utf8_percent_encode(segment, ENCODED))?;
        }
        Ok(())
    }
}

/// A canonical path without the prefix that leads to the engine of another node.
pub(crate) fn engine_path(path: &str) -> &str {
    let Some(rest) = path.strip_prefix("nodes/") else {
        return path;
    };
    rest.split_once("/engine/").map_or(path, |(_, path)| path)
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;
    use rand::rngs::StdRng;
    use rand::seq::IndexedRandom as _;

    use super::*;

    #[test]
    fn a_node_is_asked_with_the_rights_of_its_engine() {
        assert_eq!(
            engine_path("nodes/n1/engine/containers/json"),
            "containers/json"
        );
        assert_eq!(engine_path("nodes/n1"), "nodes/n1");
        assert_eq!(
            engine_path("services/nodes/engine/x"),
            "services/nodes/engine/x"
        );
    }

    #[test]
    fn a_path_is_decoded_once() {
        for (sent, canonical) in [
            ("//configs//%63reate/", Some("configs/create")),
            ("/configs/%2563reate", Some("configs/%2563reate")),
            ("/configs/%+1%3f%23", Some("configs/%25%2B1%3F%23")),
            ("/images/a%2fb%3A1/json", Some("images/a%2Fb:1/json")),
            ("/volumes/../swarm", None),
            ("/volumes/%2e%2E%2Fswarm", None),
            ("/volumes/%ff", None),
        ] {
            let path = RequestPath::parse(sent).map(|path| path.to_string());
            assert_eq!(path.as_deref(), canonical, "{sent}");
        }
    }

    #[test]
    fn the_canonical_spelling_has_the_same_segments() {
        let parts = [
            "/", "%", "%2f", "%25", "2", "e", ".", "+", "?", "#", "é", " ",
        ];
        let mut random = StdRng::seed_from_u64(1);
        for _ in 0..10_000 {
            let sent: String = (0..8)
                .map(|_| *parts.choose(&mut random).unwrap())
                .collect();
            if let Some(path) = RequestPath::parse(&sent) {
                let canonical = format!("/{path}");
                assert_eq!(canonical.parse::<http::Uri>().unwrap().path(), canonical);
                assert_eq!(RequestPath::parse(&canonical), Some(path), "{sent}");
            }
        }
    }
}
