//! Who may call a route of a feature, and how the audit log describes the call.

use serde_json::Value;

use super::role::Role;

#[derive(Debug, Clone, Copy)]
pub struct RoutePolicy {
    /// In the notation of [`capture`].
    pub name: &'static str,
    pub role: Role,
    pub audit: Option<fn(&AuditInput<'_>) -> String>,
    /// Whether `audit` reads the request's JSON body.
    pub audits_body: bool,
    /// Names a denied request, with `{}` for its object. May be empty.
    pub operation: &'static str,
}

/// The parts of a request that its audit text may have.
#[derive(Debug)]
pub struct AuditInput<'a> {
    /// The method and the path, as in `POST backups/check`. Only the dashboard sets it.
    pub request: &'a str,
    /// The name of the object in the path.
    pub name: &'a str,
    /// Decoded names and values.
    pub query: &'a [(String, String)],
    pub body: &'a Value,
}

impl AuditInput<'_> {
    /// The first value of a query parameter, or empty.
    pub fn get(&self, name: &str) -> &str {
        self.query
            .iter()
            .find(|it| it.0 == name)
            .map_or("", |it| &it.1)
    }
}

/// Matches a request with a route such as `GET images/**/json`, and returns the segments of its wildcards. `*` is any
/// method or any one segment. `**` is one or more segments, and a route has it once at most.
pub fn capture(route: &str, method: &str, path: &[impl AsRef<str>]) -> Option<String> {
    let (_, pattern) = route
        .split_once(' ')
        .filter(|it| it.0 == "*" || it.0 == method)?;
    let extra = path.len().checked_sub(pattern.split('/').count())?;
    let (mut segments, mut captured) = (path.iter().map(AsRef::as_ref), Vec::new());
    for part in pattern.split('/') {
        match part {
            "**" => captured.extend(segments.by_ref().take(extra + 1)),
            "*" => captured.push(segments.next()?),
            word if segments.next()? == word => {}
            _ => return None,
        }
    }
    segments.next().is_none().then(|| captured.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_capture_whole_segments() {
        for (route, path, expected) in [
            ("GET a/**/json", "a/b/json/json", Some("b/json")),
            ("GET a/**/json", "a/json", None),
            ("GET a/*", "a/b/c", None),
            ("* a/*", "a/b", Some("b")),
            ("PUT a", "a", None),
        ] {
            let found = capture(route, "GET", &Vec::from_iter(path.split('/')));
            assert_eq!(found.as_deref(), expected, "{route} {path}");
        }
    }
}
