//! Selects events by the time and the filters of a request.

use std::time::{Duration, SystemTime};

use skep_engine::Filters;
use skep_objects::api::events::Event;

use crate::http::error::Result;

/// Filters that Docker knows.
const KNOWN: [&str; 17] = [
    "container",
    "daemon",
    "event",
    "image",
    "label",
    "network",
    "node",
    "plugin",
    "scope",
    "secret",
    "service",
    "config",
    "type",
    "volume",
    "reference",
    "builder",
    "task",
];

/// The events that a client asks for.
#[derive(Debug)]
pub(super) struct EventSelection {
    since: Option<SystemTime>,
    until: Option<SystemTime>,
    filters: Filters,
}

impl EventSelection {
    pub(super) fn new(
        since: Option<SystemTime>,
        until: Option<SystemTime>,
        filters: Filters,
    ) -> Result<Self> {
        filters.validate(&KNOWN)?;
        Ok(Self {
            since,
            until,
            filters,
        })
    }

    pub(super) fn is_past(&self, event: &Event) -> bool {
        let at = SystemTime::UNIX_EPOCH
            + Duration::from_nanos(u64::try_from(event.time_nano).unwrap_or(0));
        self.since.is_none_or(|since| at >= since)
            && self.until.is_none_or(|until| at <= until)
            && self.matches(event)
    }

    pub(super) fn matches(&self, event: &Event) -> bool {
        let filters = &self.filters;
        let names = [
            "container",
            "daemon",
            "network",
            "node",
            "plugin",
            "secret",
            "service",
            "config",
            "volume",
        ];
        filters.exact("scope", &event.scope)
            && filters.exact("type", &event.kind)
            // Dashboards follow these to notice changes of their users. Others get them only by asking for the type.
            && (event.kind != "dashboard" || filters.get("type").any(|kind| kind == "dashboard"))
            && event_matches(filters, &event.action)
            && filters.labels("label", &event.actor.attributes)
            && names.iter().all(|name| names_match(filters, name, event))
            && images_match(filters, event)
    }
}

/// An action with more after a colon (`health_status: healthy`) matches by its first part too.
fn event_matches(filters: &Filters, action: &str) -> bool {
    let first = action.split(':').next().unwrap_or_default();
    filters.exact("event", action) || filters.exact("event", first)
}

/// `container=web` means events of that container only, by id, prefix of it or name.
fn names_match(filters: &Filters, kind: &str, event: &Event) -> bool {
    if !filters.contains(kind) {
        return true;
    }
    let name = event
        .actor
        .attributes
        .get("name")
        .map_or("", String::as_str);
    // Networks tell of their containers in an attribute.
    let other = event.actor.attributes.get(kind).map_or("", String::as_str);
    let about = event.kind == kind;
    let other_fits = !about
        && filters
            .get(kind)
            .any(|wanted| !other.is_empty() && other.starts_with(wanted));
    let fits = about
        && filters
            .get(kind)
            .any(|wanted| event.actor.id.starts_with(wanted) || name == wanted);
    fits || (kind == "container" && other_fits)
}

/// Images match by id or name with or without tag; containers by the image they run.
fn images_match(filters: &Filters, event: &Event) -> bool {
    if !filters.contains("image") {
        return true;
    }
    let attribute = if event.kind == "image" {
        "name"
    } else {
        "image"
    };
    let name = event
        .actor
        .attributes
        .get(attribute)
        .map_or("", String::as_str);
    let without_tag = match name.rsplit_once(':') {
        Some((repository, tag)) if !tag.contains('/') => repository,
        _ => name,
    };
    filters.get("image").any(|wanted| {
        wanted == name
            || wanted == without_tag
            || (event.kind == "image" && event.actor.id == wanted)
    })
}

#[cfg(test)]
mod tests {
    use skep_objects::api::events::Actor;

    use super::*;

    fn event(kind: &str, action: &str, attributes: &[(&str, &str)]) -> Event {
        Event {
            kind: kind.into(),
            action: action.into(),
            actor: Actor {
                id: "abc123".into(),
                attributes: attributes
                    .iter()
                    .map(|(k, v)| (k.to_string(), v.to_string()))
                    .collect(),
            },
            scope: "local".into(),
            ..Event::default()
        }
    }

    fn check(filters: &[(&str, &str)], event: &Event, expect: bool) {
        let filters = filters
            .iter()
            .fold(Filters::default(), |all, (k, v)| all.with(k, v));
        let wanted = EventSelection {
            since: None,
            until: None,
            filters,
        };
        assert_eq!(wanted.matches(event), expect, "{event:?}");
    }

    #[test]
    fn filters_pick_events() {
        let start = event(
            "container",
            "start",
            &[("name", "web"), ("image", "nginx:1"), ("a", "b")],
        );
        check(&[], &start, true);
        check(&[("type", "container")], &start, true);
        check(&[("type", "network")], &start, false);
        check(&[("container", "web")], &start, true);
        check(&[("container", "abc")], &start, true);
        check(&[("container", "other")], &start, false);
        check(&[("service", "web")], &start, false);
        check(&[("image", "nginx")], &start, true);
        check(&[("image", "nginx:1")], &start, true);
        check(&[("label", "a=b")], &start, true);
        check(&[("label", "a=c")], &start, false);
        check(&[("event", "start"), ("event", "die")], &start, true);
        let health = event("container", "health_status: healthy", &[]);
        check(&[("event", "health_status")], &health, true);
        check(&[("event", "health_status: healthy")], &health, true);
        let connect = event(
            "network",
            "connect",
            &[("name", "bridge"), ("container", "f00")],
        );
        check(&[("container", "f00")], &connect, true);
        check(&[("network", "bridge")], &connect, true);
    }
}
