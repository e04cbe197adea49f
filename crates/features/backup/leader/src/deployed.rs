//! What a manager knows about a volume from the specs, also if no node has it any more.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use skep_manager::local_data::{Claim, DataSlot};
use skep_manager::registries::credentials_of;
use skep_manager::support::labels;
use skep_manager::volumes::replicated::{named, volume_mounts};
use skep_objects::backup_state::Run;
use skep_objects::ids::new_id;
use skep_objects::swarmkit::{
    ContainerSpec, Mount, Service, ServiceSpec, StoreSnapshot, Task, mount,
};
use skep_objects::{BACKUP_SECRET_LABEL, BACKUP_TO_LABEL, ONE_OFF_LABEL, copied_files};
use skep_store::{StoreObject as _, View};

use crate::{secrets, states};

/// A volume's name, and the services that mount it.
#[derive(Debug)]
pub struct DeployedVolume<'a> {
    view: &'a View,
    name: &'a str,
    users: Vec<User>,
}

#[derive(Debug)]
struct User {
    service: Arc<Service>,
    slot: u64,
    /// As the spec has it, perhaps with placeholders.
    mount: Mount,
}

impl<'a> DeployedVolume<'a> {
    #[must_use]
    pub fn of(view: &'a View, name: &'a str) -> Self {
        // Only a claim tells which slot a name such as `data-2` belongs to.
        let claims = Claim::on(view, name).unwrap_or_default();
        let mut users = Vec::new();
        for service in view.services() {
            if labels(service).is_some_and(|labels| labels.contains_key(ONE_OFF_LABEL)) {
                continue;
            }
            let claim = claims.iter().find(|claim| claim.service == service.name());
            let number = claim.map_or(1, |claim| claim.slot);
            let slot = DataSlot::of_service(view, service, number);
            let is_own = |mount: &&Mount| {
                let expanded = slot.as_ref().map(|slot| slot.expand(&mount.source));
                expanded.as_ref().unwrap_or(&mount.source) == name
            };
            users.extend(volume_mounts(service).filter(is_own).map(|mount| User {
                service: Arc::clone(service),
                slot: number,
                mount: mount.clone(),
            }));
        }
        Self { view, name, users }
    }

    /// The names of the services.
    #[must_use]
    pub fn services(&self) -> BTreeSet<String> {
        let services = self.users.iter().map(|user| user.service.name());
        services.map(str::to_owned).collect()
    }

    /// Those of the mounts override those of a replicated volume.
    #[must_use]
    pub fn labels(&self) -> BTreeMap<String, String> {
        let own = named(self.view, self.name).map(|volume| volume.labels().clone());
        let options = self.users.iter().flat_map(|it| &it.mount.volume_options);
        let of_mounts = options.flat_map(|options| options.labels.clone());
        own.into_iter().flatten().chain(of_mounts).collect()
    }

    /// Whether a mount asks for a driver or for options, such as a directory of the host.
    #[must_use]
    pub fn has_foreign_storage(&self) -> bool {
        let options = self.users.iter().flat_map(|it| &it.mount.volume_options);
        let mut drivers = options.flat_map(|options| &options.driver_config);
        drivers.any(|driver| match driver.name.as_str() {
            skep_lease::DRIVER => false,
            "" | "local" => !driver.options.is_empty(),
            _ => true,
        })
    }

    /// The last run that the volume's node has reported. `slot` chooses among a service's namesakes.
    #[must_use]
    pub fn last_run(&self, slot: Option<u64>) -> Option<Run> {
        if let Some(volume) = named(self.view, self.name) {
            return states::of_owner(self.view, &volume.id);
        }
        self.users.iter().find_map(|user| {
            let slot = slot.unwrap_or(user.slot);
            states::of_slot(self.view, &user.service.id, slot, self.name)
        })
    }

    /// That of the labels, or else where the last backup went.
    #[must_use]
    pub fn destination(&self) -> Option<String> {
        let last = || Some(self.last_run(None)?.destination);
        self.label(BACKUP_TO_LABEL).or_else(last)
    }

    /// The name of the secret with the repository's credentials, and its content or why there is none.
    #[must_use]
    pub fn secret(&self) -> Option<(String, Result<Vec<u8>, String>)> {
        let name = self.label(BACKUP_SECRET_LABEL)?;
        let content = secrets::content(self.view, &name);
        Some((name, content.map_err(|it| it.message().to_owned())))
    }

    fn label(&self, name: &str) -> Option<String> {
        Some(self.labels().get(name)?.trim().to_owned()).filter(|value| !value.is_empty())
    }

    /// A task of the service that writes to the volume, with its secrets and configs. The task is in no store. `spec`
    /// replaces the service's own.
    #[must_use]
    pub fn writer(&self, spec: Option<&ServiceSpec>) -> Option<StoreSnapshot> {
        let writers = self.users.iter().filter(|user| !user.mount.readonly);
        let user = writers.min_by_key(|user| user.service.created_at().map(|at| at.seconds))?;
        let spec = spec.or(user.service.spec.as_ref())?;
        let mut task_spec = spec.task.as_deref()?.clone();
        let container = task_spec.container_spec_mut()?;
        copy_project_files(container, &user.mount.source);
        container
            .mounts
            .retain(|it| it.r#type() != mount::Type::Cluster);
        if let Some(auth) = credentials_of(self.view, container) {
            container.pull_options.get_or_insert_default().registry_auth = auth;
        }
        let secrets = container.secrets.iter();
        let secrets = secrets.filter_map(|it| self.view.secret(&it.secret_id));
        let configs = container.configs.iter();
        let configs = configs.filter_map(|it| self.view.config(&it.config_id));
        Some(StoreSnapshot {
            secrets: secrets.map(|secret| (**secret).clone()).collect(),
            configs: configs.map(|config| (**config).clone()).collect(),
            tasks: vec![Task {
                id: new_id(),
                service_id: user.service.id.as_str().into(),
                slot: user.slot,
                service_annotations: spec.annotations.clone().map(Into::into),
                spec: Some(task_spec.into()),
                ..Task::default()
            }],
            ..StoreSnapshot::default()
        })
    }
}

/// Writable files of a Compose project are in volumes that a new node lacks. As read-only paths they are copied for the task.
fn copy_project_files(container: &mut ContainerSpec, except: &str) {
    let copied = copied_files::of(container);
    let mounts = container.mounts.iter_mut();
    for mount in mounts.filter(|it| copied.contains_key(&it.target) && it.source != except) {
        mount.set_type(mount::Type::Bind);
        mount.readonly = true;
        mount.volume_options = None;
    }
}

/// The images of services that no registry has, with their digests if the services have one.
#[must_use]
pub fn local_images(view: &View) -> BTreeSet<String> {
    let specs = view.services().filter_map(|it| it.spec.as_ref());
    let mut images = BTreeSet::new();
    for container in specs.filter_map(ServiceSpec::container_spec) {
        let is_pulled = match container.resolved() {
            Some(resolution) => resolution.is_from_registry,
            None => container.image_digest().is_some(),
        };
        let needed = copied_files::images(container);
        images.extend(needed.filter(|image| !(is_pulled && *image == container.image)));
    }
    images
}
