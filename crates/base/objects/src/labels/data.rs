//! The values of `skep.lost-after`, `skep.data` and the labels below it.

use std::time::Duration;

use crate::swarmkit::ServiceSpec;
use crate::{DATA_LEAVE_LABEL, DATA_OVERLAP_LABEL, go_bool, go_duration};

/// The value of `skep.lost-after` with which a task never starts without its data.
pub const NEVER: &str = "never";

/// `never` is the longest duration.
#[must_use]
pub fn parse_lost_after(value: &str) -> Option<Duration> {
    go_duration::parse_length(value).or((value == NEVER).then_some(Duration::MAX))
}

/// The volumes and paths in a value of `skep.data`: a JSON array, or a list with commas.
///
/// # Errors
/// It begins as a JSON array, and is not one of strings.
pub fn parse_sources(value: &str) -> Result<Vec<String>, serde_json::Error> {
    if value.trim_start().starts_with('[') {
        return serde_json::from_str(value);
    }
    let items = value.split(',').map(str::trim);
    let sources = items.filter(|item| !item.is_empty());
    Ok(sources.map(str::to_owned).collect())
}

/// Whether `start-first` may give the service's data a second writer.
#[must_use]
pub fn allows_overlap(spec: &ServiceSpec) -> bool {
    label(spec, DATA_OVERLAP_LABEL).and_then(go_bool::parse) == Some(true)
}

/// The volumes and paths in whose place the service may get an empty source.
#[must_use]
pub fn sources_to_leave(spec: &ServiceSpec) -> Vec<String> {
    let listed = label(spec, DATA_LEAVE_LABEL).and_then(|value| parse_sources(value).ok());
    listed.unwrap_or_default()
}

fn label<'a>(spec: &'a ServiceSpec, name: &str) -> Option<&'a str> {
    Some(spec.annotations.as_ref()?.labels.get(name)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sources_are_a_list_or_an_array() {
        assert_eq!(parse_sources("a, /b,").unwrap(), ["a", "/b"]);
        assert_eq!(parse_sources(r#"["/a,b"]"#).unwrap(), ["/a,b"]);
        assert!(parse_sources("[1]").is_err());
    }
}
