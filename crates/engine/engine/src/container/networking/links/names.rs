//! The names that links give to containers.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::parts;
use crate::container::Container;
use crate::container::networking::Networking;
use crate::record::Record;

impl Networking {
    /// What a container calls others on networks with a name server, and the names that those have there.
    pub(in crate::container) fn link_aliases(&self, record: &Record) -> Vec<(String, String)> {
        let alias = |text: &String| {
            let (target, alias) = parts(text);
            let found = self.containers.find(target).ok();
            // One that was named by its id is known by the short one.
            let by_id = found.filter(|other| other.with(|record, _| record.name != target));
            let short = by_id.and_then(|other| Some(other.id.get(..12)?.to_owned()));
            let name = short.unwrap_or_else(|| target.to_lowercase());
            (alias.to_lowercase(), name)
        };
        record.all_links().into_iter().map(alias).collect()
    }

    /// Lets the links to a renamed container follow it.
    pub(in crate::container) fn rename_links(&self, old: &str, new: &str) {
        for container in self.containers.all() {
            let is_linked = |record: &Record| record.bridge_links().any(|it| parts(it).0 == old);
            if !container.with(|record, _| is_linked(record)) {
                continue;
            }
            let renamed = container.change_record(|record| {
                for text in record.host_config.links.iter_mut().flatten() {
                    let (target, alias) = parts(text);
                    if target == old {
                        *text = format!("{new}:{alias}");
                    }
                }
            });
            if let Err(error) = renamed {
                tracing::warn!(container.id = %container.id, %error, "link to a renamed container still has its old name");
            }
        }
    }

    /// The names that links give a container: `/web/db` for the `db` of `web`.
    pub(in crate::container) fn link_names(
        &self,
        containers: &[Arc<Container>],
    ) -> BTreeMap<String, Vec<String>> {
        let mut names: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for container in containers {
            let (parent, links) = container.with(|record, _| {
                let links: Vec<String> = record.bridge_links().cloned().collect();
                (record.name.clone(), links)
            });
            for text in &links {
                let (target, alias) = parts(text);
                if let Ok(other) = self.containers.find(target) {
                    names
                        .entry(other.id.clone())
                        .or_default()
                        .push(format!("/{parent}/{alias}"));
                }
            }
        }
        names
    }

    /// Links to containers as `inspect` shows them.
    pub(in crate::container) fn shown_links(&self, record: &Record) -> Option<Vec<String>> {
        let show = |text: &String| {
            let (name, alias) = parts(text);
            let found = self.containers.find(name);
            let name = found.map_or_else(
                |_| name.to_owned(),
                |other| other.with(|record, _| record.name.clone()),
            );
            format!("/{name}:/{}/{alias}", record.name)
        };
        let links: Vec<String> = record.bridge_links().map(show).collect();
        (!links.is_empty()).then_some(links)
    }
}
