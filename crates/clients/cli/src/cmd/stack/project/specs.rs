//! The parts of a service's spec that the rules of a project read and change.

use sha2::{Digest as _, Sha256};
use skep_objects::api::container::Mount;
use skep_objects::api::service::{ContainerSpec, ServiceSpec};
use skep_objects::project_files::PREFIX;
use skep_objects::{COMPOSE_LABEL, go_bool};

pub(super) trait Spec {
    fn label(&self, name: &str) -> Option<&str>;
    fn set_label(&mut self, name: &str, value: &str);
    fn container_label(&self, name: &str) -> Option<&str>;
    fn container_mut(&mut self) -> &mut ContainerSpec;
    fn mounts(&self) -> &[Mount];
    fn has_constraints(&self) -> bool;
    /// Whether a secret has the files of the mount at this target.
    fn has_files_for(&self, target: &str) -> bool;

    /// Whether the rules of a Compose project apply to it.
    fn is_enabled(&self) -> bool {
        self.label(COMPOSE_LABEL).and_then(go_bool::parse) == Some(true)
    }

    fn binds(&self) -> impl Iterator<Item = &Mount> {
        self.mounts().iter().filter(|mount| mount.kind == "bind")
    }
}

impl Spec for ServiceSpec {
    fn label(&self, name: &str) -> Option<&str> {
        Some(self.labels.as_ref()?.get(name)?)
    }

    fn set_label(&mut self, name: &str, value: &str) {
        let labels = self.labels.get_or_insert_default();
        labels.insert(name.to_owned(), value.to_owned());
    }

    fn container_label(&self, name: &str) -> Option<&str> {
        Some(
            self.task_template
                .container_spec
                .as_ref()?
                .labels
                .get(name)?,
        )
    }

    fn container_mut(&mut self) -> &mut ContainerSpec {
        self.task_template.container_spec.get_or_insert_default()
    }

    fn mounts(&self) -> &[Mount] {
        let container = self.task_template.container_spec.as_ref();
        container.map_or(&[], |container| &container.mounts)
    }

    fn has_constraints(&self) -> bool {
        let placement = self.task_template.placement.as_ref();
        placement.is_some_and(|placement| !placement.constraints.is_empty())
    }

    fn has_files_for(&self, target: &str) -> bool {
        let containers = self.task_template.container_spec.iter();
        let secrets = containers.flat_map(|container| &container.secrets);
        let mut files = secrets.filter_map(|secret| secret.file.as_ref());
        files.any(|file| file.name.strip_prefix(PREFIX) == Some(target))
    }
}

/// The spec with which the service of this name runs.
pub(super) fn current<'a>(running: &'a [ServiceSpec], name: &str) -> Option<&'a ServiceSpec> {
    running.iter().find(|spec| spec.name == name)
}

/// A path, or a volume with its subpath.
pub(super) fn place_of(mount: &Mount) -> String {
    match &mount.volume_options {
        Some(options) => format!("{}/{}", mount.source, options.subpath),
        None => mount.source.clone(),
    }
}

pub(super) fn short_hash(text: &str) -> String {
    hex::encode(&Sha256::digest(text)[..6])
}
