//! Describes the steps of `swarm upgrade` for the audit log, for API keys and for a daemon's own sockets.

use http::Method;

/// `None` for other requests. `parameter` gives the values of the query.
pub fn upgrade_event(
    method: &Method,
    path: &str,
    parameter: impl Fn(&str) -> String,
) -> Option<String> {
    let step = path.strip_prefix("system/upgrade")?;
    let digest = parameter("digest");
    Some(match (method.as_str(), step) {
        ("PUT", "/file") => format!("uploaded the file {digest:.64} for an upgrade"),
        ("POST", "/send") => format!(
            "sent the file {digest:.64} to the node {:.64} ({:.64})",
            parameter("name"),
            parameter("node")
        ),
        ("POST", "/stage") => format!("checked the file {digest:.64} for an upgrade"),
        ("POST", "/install") => format!("started an upgrade to the program {digest:.64}"),
        ("POST", "/confirm") if parameter("package") == "true" => {
            "confirmed the installed package".to_owned()
        }
        ("POST", "/confirm") => "confirmed the upgrade".to_owned(),
        // The client drives an upgrade, so only it knows the reason.
        ("POST", "/failure") => format!("reported a stopped upgrade: {:.500}", parameter("reason")),
        ("POST", "/step") => format!("reported a step of an upgrade: {:.500}", parameter("event")),
        ("DELETE", "") => "removed the files of an upgrade".to_owned(),
        ("DELETE", "/result") => "cleared the report of a failed upgrade".to_owned(),
        _ => return None,
    })
}
