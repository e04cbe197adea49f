//! Why an API refused a request.

use super::between;

/// Prefixes that name the component that refused, not the reason.
const BEGINNINGS: [&str; 2] = ["Error response from daemon: ", "rpc error: "];

/// The text of a refusal for users; unchanged if there is no clearer wording.
pub fn refusal(text: &str) -> String {
    let mut rest = text.trim();
    for begin in BEGINNINGS {
        rest = rest.strip_prefix(begin).unwrap_or(rest);
    }
    if let Some((code, reason)) = rest.split_once(" desc = ")
        && code.starts_with("code = ")
    {
        rest = reason;
    }
    known(rest).unwrap_or_else(|| rest.to_owned())
}

fn known(text: &str) -> Option<String> {
    let found = |sentence: &str| Some(sentence.to_owned());
    if text.contains("must be valid as a DNS name component") {
        return found(
            "A name has letters, digits, `-` and `_`, and begins and ends with a letter or digit.",
        );
    }
    if text.contains("update out of sequence") {
        return found("It was changed by another client. Reload it and try again.");
    }
    if text.contains("no basic auth credentials") {
        return found("The registry requires a username and password.");
    }
    if text.starts_with("This node is not a swarm manager") {
        return found("This node is not a swarm manager.");
    }
    if text.starts_with("The swarm does not have a leader") {
        return found(
            "Too few managers can be reached: nothing can be changed until a majority is back. Tasks keep running.",
        );
    }
    if let Some(port) = between(text, "port '", "' is already in use by service '") {
        let service = between(text, "in use by service '", "'")?;
        return Some(format!("{service} publishes port {port} already."));
    }
    if text.starts_with("name conflicts with an existing object") {
        return found("The name is taken.");
    }
    None
}
