//! The filters of `docker ps`.

use std::collections::BTreeMap;

use crate::container::networking::ports;
use crate::container::view::{Views, inspect};
use crate::error::{EngineError, Result};
use crate::filters::Filters;
use crate::interface::HealthState;
use crate::record::{Record, RunState};
use crate::timestamp;

impl Views {
    pub(super) fn wanted<'a>(&self, filters: &'a Filters) -> Result<ResolvedFilters<'a>> {
        filters.validate(&KNOWN)?;
        if let Some(bad) = filters
            .get("status")
            .find(|status| !STATUSES.contains(status))
        {
            return Err(EngineError::invalid(format!(
                "invalid filter 'status={bad}'"
            )));
        }
        if let Some(bad) = filters
            .get("health")
            .find(|h| !["starting", "healthy", "unhealthy", "none"].contains(h))
        {
            return Err(EngineError::invalid(format!(
                "invalid filter 'health={bad}'"
            )));
        }
        for name in ["publish", "expose"] {
            for wanted in filters.get(name) {
                port_range(wanted).map_err(|why| {
                    EngineError::invalid(format!(
                        "error while looking up for {name} {wanted}: {why}"
                    ))
                })?;
            }
        }
        let mut exited = Vec::new();
        for code in filters.get("exited") {
            exited
                .push(code.parse().map_err(|_| {
                    EngineError::invalid(format!("invalid filter 'exited={code}'"))
                })?);
        }
        let time_of = |name: &str| match filters.get(name).next() {
            None => Ok(None),
            Some(reference) => self
                .containers
                .find(reference)
                .map(|c| Some(c.with(|record, _| record.created.clone()))),
        };
        let ancestors = filters
            .get("ancestor")
            .filter_map(|name| self.images.find(name).ok())
            .flat_map(|image| {
                let made_from_it = self.images.store.descendants(&image.id);
                made_from_it.into_iter().chain([image.id])
            });
        Ok(ResolvedFilters {
            filters,
            ancestors: ancestors.collect(),
            exited,
            before: time_of("before")?,
            since: time_of("since")?,
            is_task: filters.flag("is-task")?,
        })
    }
}

const KNOWN: [&str; 16] = [
    "ancestor",
    "annotation",
    "before",
    "exited",
    "expose",
    "health",
    "id",
    "is-task",
    "isolation",
    "label",
    "name",
    "network",
    "publish",
    "since",
    "status",
    "volume",
];

const STATUSES: [&str; 7] = [
    "created",
    "restarting",
    "running",
    "removing",
    "paused",
    "exited",
    "dead",
];

/// The filters of a request, with names resolved to ids.
pub(super) struct ResolvedFilters<'a> {
    filters: &'a Filters,
    /// Image ids that `ancestor` names.
    ancestors: Vec<String>,
    exited: Vec<i64>,
    /// Created before and after these.
    before: Option<String>,
    since: Option<String>,
    is_task: Option<bool>,
}

impl ResolvedFilters<'_> {
    pub(super) fn matches(&self, record: &Record, state: &RunState, health: HealthState) -> bool {
        let filters = self.filters;
        let empty = BTreeMap::new();
        let labels = record.config.labels.as_ref().unwrap_or(&empty);
        let annotations = record.host_config.annotations.as_ref().unwrap_or(&empty);
        let name = filters.pattern("name", &record.name)
            || filters.pattern("name", &format!("/{}", record.name));
        let created = timestamp::parse(&record.created);
        let ancestor = !filters.contains("ancestor")
            || self.ancestors.contains(&record.image_id)
            || filters.get("ancestor").any(|name| name == record.image);
        name && ancestor
            && filters.prefix("id", &record.id)
            && filters.exact("status", state.status())
            && filters.exact("health", health.word())
            && filters.labels("label", labels)
            && filters.labels("annotation", annotations)
            && (self.exited.is_empty()
                || (!state.running
                    && state.started_at.is_some()
                    && self.exited.contains(&state.exit_code)))
            && self
                .is_task
                .is_none_or(|is_task| is_task == record.task.is_some())
            && self
                .before
                .as_ref()
                .is_none_or(|at| created < timestamp::parse(at))
            && self
                .since
                .as_ref()
                .is_none_or(|at| created > timestamp::parse(at))
            && self.matches_attachments(record, state)
    }

    fn matches_attachments(&self, record: &Record, state: &RunState) -> bool {
        let filters = self.filters;
        let network = !filters.contains("network")
            || inspect::endpoints(record, state)
                .iter()
                .any(|(name, settings)| {
                    filters
                        .get("network")
                        .any(|wanted| wanted == name || settings.network_id.starts_with(wanted))
                });
        let volume = !filters.contains("volume")
            || record.mounts.iter().any(|mount| {
                filters.get("volume").any(|wanted| {
                    wanted == mount.point.name
                        || wanted == mount.point.destination
                        || wanted == mount.point.source
                })
            });
        let port_matches = |wanted: &str, port: u16, protocol: &str| {
            port_range(wanted).is_ok_and(|(first, last, proto)| {
                proto == protocol && (first..=last).contains(&port)
            })
        };
        let known = ports::summary(&ports::port_map(&record.config, &[]));
        let expose = !filters.contains("expose")
            || known.iter().any(|port| {
                filters
                    .get("expose")
                    .any(|w| port_matches(w, port.private_port, &port.protocol))
            });
        let bound = ports::summary(&state.ports);
        let publish = !filters.contains("publish")
            || bound.iter().any(|port| {
                filters
                    .get("publish")
                    .any(|w| port_matches(w, port.public_port, &port.protocol))
            });
        network && volume && expose && publish && filters.exact("isolation", "")
    }
}

/// `80`, `8000-8080/udp`.
fn port_range(text: &str) -> Result<(u16, u16, &str), String> {
    let (range, proto) = text.split_once('/').unwrap_or((text, "tcp"));
    let (first, last) = range.split_once('-').unwrap_or((range, range));
    let number = |text: &str| {
        text.parse::<u16>()
            .map_err(|_| format!("strconv.ParseUint: parsing {text:?}: invalid syntax"))
    };
    let (first, last) = (number(first)?, number(last)?);
    if last < first {
        return Err(format!("invalid range specified for port: {range}"));
    }
    Ok((first, last, proto))
}
