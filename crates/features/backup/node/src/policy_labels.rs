//! Selects the volumes of this host to back up, by their own labels and by the container labels that name them.
//! Container labels take precedence, since a local volume's labels never change.

use std::collections::{BTreeMap, BTreeSet};

use skep_engine::{Engine, Filters, ListOptions};
use skep_objects::api::events::Event;

use super::last_mounts::{LastMount, LastMounts};
use super::policy::{LABEL, Labels};

/// Labels by volume, kept up with the engine's events.
#[derive(Debug)]
pub(super) struct PolicyLabels {
    volumes: BTreeMap<String, Labels>,
    /// By the time at which a container was made, so that the newest comes last.
    containers: BTreeMap<(String, String), Vec<(String, Labels)>>,
    last_mounts: LastMounts,
    /// The volumes whose last run the managers were asked for since a container last mounted them.
    pub synchronized: BTreeSet<String>,
}

fn of_backups(labels: Option<Labels>) -> Labels {
    let mut labels = labels.unwrap_or_default();
    labels.retain(|name, _| name.starts_with(LABEL));
    labels
}

impl PolicyLabels {
    pub(super) async fn load(engine: &Engine, last_mounts: LastMounts) -> Self {
        let mut all = Self {
            volumes: BTreeMap::new(),
            containers: BTreeMap::new(),
            last_mounts,
            synchronized: BTreeSet::new(),
        };
        if let Ok(list) = engine.volumes().list(&Filters::default()).await {
            let volumes = list.volumes.into_iter().flatten();
            let volumes = volumes.map(|volume| (volume.name, of_backups(volume.labels)));
            all.volumes = volumes.collect();
        }
        let options = ListOptions {
            all: true,
            ..ListOptions::default()
        };
        for container in engine.list(&options).await.unwrap_or_default() {
            all.add_container(engine, &container.id).await;
        }
        all.store_mounts(|_| true);
        all
    }

    /// After events were missed.
    pub(super) async fn reload(self, engine: &Engine) -> Self {
        Self::load(engine, self.last_mounts).await
    }

    fn store_mounts(&mut self, is_changed: impl Fn(&String) -> bool) {
        for (name, mount) in self
            .mounts()
            .into_iter()
            .filter(|(name, _)| is_changed(name))
        {
            if let Some(volume) = self.volumes.get(&name).cloned() {
                self.last_mounts
                    .set(&name, Some(LastMount { volume, mount }));
            }
        }
    }

    /// Returns the volumes that it has labels for.
    async fn add_container(&mut self, engine: &Engine, id: &str) -> Vec<String> {
        // It may be gone already.
        let Ok(container) = engine.inspect(id, false).await else {
            return Vec::new();
        };
        let mounts = container.host_config.mounts.into_iter().flatten();
        let named = mounts.filter(|mount| mount.kind == "volume").map(|mount| {
            self.synchronized.remove(&mount.source);
            let options = mount.volume_options.unwrap_or_default();
            (mount.source, of_backups(options.labels))
        });
        let named: Vec<_> = named.filter(|(_, labels)| !labels.is_empty()).collect();
        let volumes = named.iter().map(|(volume, _)| volume.clone()).collect();
        if !named.is_empty() {
            let key = (container.created, container.id);
            self.containers.insert(key, named);
        }
        volumes
    }

    /// Returns whether the event may have changed something.
    pub(super) async fn on_event(&mut self, engine: &Engine, event: &Event) -> bool {
        let id = &event.actor.id;
        match (event.kind.as_str(), event.action.as_str()) {
            ("volume", "create" | "update") => {
                let volume = engine.volumes().inspect(id).await;
                let labels = volume.map(|volume| of_backups(volume.labels));
                self.volumes.insert(id.clone(), labels.unwrap_or_default());
                true
            }
            // The destination may be that of daemon.json.
            ("daemon", "reload") => true,
            ("volume", "destroy") => {
                self.last_mounts.set(id, None);
                self.volumes.remove(id).is_some()
            }
            ("container", "create") => {
                let volumes = self.add_container(engine, id).await;
                self.store_mounts(|it| volumes.contains(it));
                true
            }
            ("container", "destroy") => {
                self.containers.retain(|(_, container), _| container != id);
                true
            }
            _ => false,
        }
    }

    /// All volumes with their backup policies.
    pub(super) fn labels(&self) -> BTreeMap<String, Labels> {
        let (mut all, mut mounts) = (self.volumes.clone(), self.mounts());
        for (volume, labels) in &mut all {
            let overrides = mounts
                .remove(volume)
                .unwrap_or_else(|| self.last_mounts.overrides(volume, labels));
            labels.extend(overrides);
        }
        all
    }

    fn mounts(&self) -> BTreeMap<String, Labels> {
        let mut all = BTreeMap::<String, Labels>::new();
        for (volume, labels) in self.containers.values().flatten() {
            all.entry(volume.clone())
                .or_default()
                .extend(labels.clone());
        }
        all
    }
}
