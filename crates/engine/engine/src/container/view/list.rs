//! `docker ps`.

use std::collections::HashMap;
use std::time::SystemTime;

use skep_objects::api::container as api;

use crate::container::Container;
use crate::container::networking::ports;
use crate::container::view::status_text::status_text;
use crate::container::view::{Views, inspect};
use crate::error::Result;
use crate::interface::{HealthState, ListOptions};
use crate::record::{Record, RunState};
use crate::timestamp;

impl Views {
    /// Containers, newest first.
    ///
    /// # Errors
    /// An unknown filter.
    pub(crate) async fn list(&self, options: &ListOptions) -> Result<Vec<api::ContainerSummary>> {
        let wanted = self.wanted(&options.filters)?;
        // With a filter for states or a limit the list includes stopped containers.
        let all = options.all || options.limit > 0 || options.filters.contains("status");
        let now = SystemTime::now();
        let mut rows = Vec::new();
        let containers = self.containers.all();
        let mut link_names = self.networking.link_names(&containers);
        for container in containers {
            let (health, streak) = container.live().health.as_ref().map_or_else(
                || (HealthState::None, 0),
                |health| (health.status, health.streak()),
            );
            let row = container.with(|record, state| {
                ((all || state.running) && wanted.matches(record, state, health))
                    .then(|| summary(record, state, health, now))
            });
            rows.extend(row.map(|mut row| {
                row.names
                    .extend(link_names.remove(&container.id).unwrap_or_default());
                row.health = Some(api::SummaryHealth {
                    status: health.word().to_owned(),
                    failing_streak: streak,
                });
                (container, row)
            }));
        }
        let created = |container: &Container| container.with(|record, _| record.created.clone());
        rows.sort_by_cached_key(|(container, _)| {
            std::cmp::Reverse((timestamp::parse(&created(container)), container.id.clone()))
        });
        if options.limit > 0 {
            rows.truncate(options.limit);
        }
        let mut summaries = Vec::with_capacity(rows.len());
        let mut images = HashMap::new();
        for (container, mut row) in rows {
            self.refresh_image(&mut row, &mut images);
            if options.size {
                (row.size_rw, row.size_root_fs) = self.images.measure(&container).await?;
            }
            summaries.push(row);
        }
        Ok(summaries)
    }

    /// Returns the image name of a row: the name the container was created from while it still leads to
    /// the same image, then the image's id. `known` caches resolved names.
    fn refresh_image(
        &self,
        row: &mut api::ContainerSummary,
        known: &mut HashMap<String, Option<String>>,
    ) {
        if !known.contains_key(&row.image) {
            let found = self.images.find(&row.image).ok();
            known.insert(row.image.clone(), found.map(|image| image.id));
        }
        let meant = known.get(&row.image).and_then(Option::as_ref);
        if meant != Some(&row.image_id) && !row.image_id.is_empty() {
            row.image.clone_from(&row.image_id);
        }
    }
}

fn summary(
    record: &Record,
    state: &RunState,
    health: HealthState,
    now: SystemTime,
) -> api::ContainerSummary {
    let created = timestamp::parse(&record.created)
        .map(timestamp::since_epoch)
        .unwrap_or_default();
    let ports = if state.running {
        ports::summary(&state.ports)
    } else {
        Vec::new()
    };
    api::ContainerSummary {
        id: record.id.clone(),
        names: vec![format!("/{}", record.name)],
        image: record.image.clone(),
        image_id: record.image_id.clone(),
        command: command(&record.path, &record.args),
        created: i64::try_from(created.as_secs()).unwrap_or(i64::MAX),
        ports,
        labels: record.config.labels.clone().unwrap_or_default(),
        state: state.status().to_owned(),
        status: status_text(state, health, now),
        host_config: api::SummaryHostConfig {
            network_mode: record.host_config.network_mode.clone(),
            annotations: record.host_config.annotations.clone(),
        },
        network_settings: api::SummaryNetworkSettings {
            networks: inspect::endpoints(record, state),
        },
        mounts: inspect::mount_points(record),
        ..api::ContainerSummary::default()
    }
}

/// The command as it would be typed, with quotes around arguments that contain spaces.
fn command(path: &str, args: &[String]) -> String {
    let quote = |arg: &String| {
        if arg.contains(' ') {
            format!("'{arg}'")
        } else {
            arg.clone()
        }
    };
    let words = args.iter().map(quote);
    std::iter::once(path.to_owned())
        .chain(words)
        .collect::<Vec<_>>()
        .join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_with_spaces_are_quoted() {
        assert_eq!(
            command("nginx", &["-g".into(), "daemon off;".into()]),
            "nginx -g 'daemon off;'"
        );
    }
}
