//! Converts a stack file to requests for the API.

mod cluster_volumes;
mod container;
mod deploy;
mod environment;
mod files;
mod networks;
mod references;
mod service;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::{Map, Value};

use self::cluster_volumes::cluster_volumes;
pub(super) use self::container::host_pairs;
pub(super) use self::environment::environment_map;
pub(super) use self::files::content as object_content;
use self::files::{files, variable_secrets};
use self::networks::networks;
use super::depends::{Condition, conditions, order};
use super::dialect::Dialect;
use super::dotenv::Variables;
use super::external_objects::external_name;
use super::limits::check_name;
use super::load::StackFile;
use super::long_forms::IS_PROJECT_PATH;
use crate::error::CliError;

/// The label that says which stack an object belongs to.
pub(crate) const NAMESPACE_LABEL: &str = "com.docker.stack.namespace";

/// The label that keeps a service's image as the file names it.
pub(crate) const IMAGE_LABEL: &str = skep_objects::service_image::STACK_IMAGE_LABEL;

/// Networks that every host has.
pub(crate) const PREDEFINED: [&str; 3] = ["host", "bridge", "none"];

/// All objects of a stack, as the API expects them. Names include the stack's prefix.
#[derive(Debug, Default)]
pub(crate) struct Stack {
    /// Bodies of `POST /networks/create`.
    pub networks: Vec<Value>,
    /// Names of networks that must exist.
    pub external_networks: Vec<String>,
    /// Bodies of `POST /secrets/create`.
    pub secrets: Vec<Value>,
    /// Bodies of `POST /configs/create`.
    pub configs: Vec<Value>,
    /// Bodies of `POST /volumes/create`, for cluster volumes only.
    pub volumes: Vec<Value>,
    /// Specs of services, each behind those that it depends on. References to secrets and configs have names
    /// and empty ids.
    pub services: Vec<Value>,
    /// The dependencies of services, by names with the stack's prefix.
    pub waits: BTreeMap<String, Vec<(String, Condition)>>,
    /// The sources of bind mounts that a Compose file names by a relative path.
    pub project_paths: BTreeSet<String>,
    /// `None` if the file's author may not read this process's files.
    pub project_dir: Option<PathBuf>,
    /// Whether the file seems to be written for Compose, and not for a swarm.
    pub is_for_compose: bool,
    /// The network aliases that come from `container_name` and `links`.
    pub added_aliases: BTreeSet<String>,
    /// The images that only a build can supply, because the file does not name them.
    pub built_images: Vec<String>,
    /// The names of the variables that the file uses, and that have a value.
    pub filled_variables: BTreeSet<String>,
    /// The names of those that are not set, and have no default.
    pub unset_variables: BTreeSet<String>,
}

struct Parts<'a> {
    stack: &'a str,
    dir: &'a Path,
    variables: &'a Variables,
    namespace: Map<String, Value>,
    networks: Map<String, Value>,
    volumes: Map<String, Value>,
    secrets: Map<String, Value>,
    configs: Map<String, Value>,
}

impl Parts<'_> {
    fn prefixed(&self, name: &str) -> String {
        format!("{}_{name}", self.stack)
    }

    /// The name of a service or a network with the prefix. Dots are replaced, since names in DNS cannot have
    /// them. Services still find each other by the names in the file.
    fn dns_name(&self, name: &str) -> String {
        self.prefixed(&name.replace('.', "-"))
    }

    fn network_name(&self, entry: &Value, key: &str) -> String {
        match self.name_of(entry, key) {
            name if name == self.prefixed(key) => self.dns_name(key),
            name => name,
        }
    }

    /// The name of a network, secret or config in the swarm.
    fn name_of(&self, entry: &Value, key: &str) -> String {
        external_name(entry, key)
            .or_else(|| {
                entry["name"]
                    .as_str()
                    .filter(|name| !name.is_empty())
                    .map(str::to_owned)
            })
            .unwrap_or_else(|| self.prefixed(key))
    }

    /// Counts the networks, volumes, secrets and configs of a service: each reference copies from its definition.
    fn spend_on_references(&self, service: &Value) -> Result<(), CliError> {
        let networks = service["networks"]
            .as_object()
            .into_iter()
            .flat_map(Map::keys);
        let networks = networks.map(String::as_str).chain(["default"]);
        let mut used: Vec<&Value> = networks
            .filter_map(|name| self.networks.get(name))
            .collect();
        for (key, section) in [
            ("volumes", &self.volumes),
            ("secrets", &self.secrets),
            ("configs", &self.configs),
        ] {
            let references = service[key].as_array().into_iter().flatten();
            let defined = references.filter_map(|it| section.get(it["source"].as_str()?));
            // Of a secret or config only the name is copied, never the content.
            defined.for_each(|entry| match key {
                "volumes" => used.push(entry),
                _ => used.extend([&entry["name"], &entry["external"]]),
            });
        }
        used.into_iter()
            .try_for_each(|value| self.variables.budget.spend_on(value))
    }

    fn labels(&self, entry: &Value) -> Map<String, Value> {
        let mut labels = entry["labels"].as_object().cloned().unwrap_or_default();
        labels.extend(self.namespace.clone());
        labels
    }
}

pub(crate) fn convert(loaded: &StackFile, stack: &str) -> Result<Stack, CliError> {
    check_name("stack", stack)?;
    let section = |name: &str| loaded.file[name].as_object().cloned().unwrap_or_default();
    let services = section("services");
    let parts = Parts {
        stack,
        dir: &loaded.dir,
        variables: &loaded.variables,
        namespace: Map::from_iter([(NAMESPACE_LABEL.to_owned(), Value::from(stack))]),
        networks: section("networks"),
        volumes: section("volumes"),
        secrets: section("secrets"),
        configs: section("configs"),
    };
    let services = with_job_modes(services);
    let mut converted = Stack::default();
    networks(&parts, &services, &mut converted)?;
    converted.secrets = files(&parts, &parts.secrets, "secret")?;
    converted.configs = files(&parts, &parts.configs, "config")?;
    converted.volumes = cluster_volumes(&parts)?;
    for name in order(&services)? {
        let service = &services[&name];
        let spec = parts
            .spend_on_references(service)
            .and_then(|()| service::convert(&parts, &name, service))
            .map_err(|error| CliError::new(format!("service {name}: {}", error.message)))?;
        parts.variables.budget.spend_on(&spec)?;
        converted.services.push(spec);
        // A variable that a service only names gets the caller's value.
        let variables = service["environment"].as_object().into_iter().flatten();
        for (name, _) in variables.filter(|(_, value)| value.is_null()) {
            if parts.variables.get(name).is_none() {
                converted.unset_variables.insert(name.clone());
            }
        }
        let volumes = service["volumes"].as_array().into_iter().flatten();
        let paths = volumes
            .filter(|it| it[IS_PROJECT_PATH] == true)
            .filter_map(|it| it["source"].as_str());
        converted.project_paths.extend(paths.map(str::to_owned));
        let waits: Vec<_> = conditions(service)
            .into_iter()
            .map(|(other, condition)| (parts.dns_name(&other), condition))
            .collect();
        if !waits.is_empty() {
            converted.waits.insert(parts.dns_name(&name), waits);
        }
    }
    parts.variables.refuse_encrypted()?;
    converted
        .secrets
        .extend(variable_secrets(&parts, &converted.services));
    converted.project_dir = (!crate::caller::is_hidden()).then(|| loaded.dir.clone());
    converted.built_images.clone_from(&loaded.built_images);
    converted.filled_variables = loaded.variables.filled();
    converted.unset_variables.extend(loaded.variables.unset());
    converted.is_for_compose = loaded.is_for_compose;
    if loaded.dialect == Dialect::Compose {
        converted.added_aliases.clone_from(&loaded.added_aliases);
        escape_variables(&mut converted.services);
    }
    Ok(converted)
}

/// Compose has no placeholders, so braces in a variable are usually meant for the application.
fn escape_variables(specs: &mut [Value]) {
    let lists = specs.iter_mut().filter_map(|it| {
        it.pointer_mut("/TaskTemplate/ContainerSpec/Env")?
            .as_array_mut()
    });
    skep_template::task::escape_invalid(lists.flatten().filter_map(|it| match it {
        Value::String(entry) => Some(entry),
        _ => None,
    }));
}

/// A service without a mode becomes a job if others wait for its completion.
fn with_job_modes(mut services: Map<String, Value>) -> Map<String, Value> {
    let completed: BTreeSet<String> = services
        .values()
        .flat_map(conditions)
        .filter(|(_, condition)| *condition == Condition::Completed)
        .map(|(name, _)| name)
        .collect();
    for name in completed {
        if let Some(service) = services.get_mut(&name)
            && service["deploy"]["mode"].is_null()
        {
            service["deploy"]["mode"] = "replicated-job".into();
            if let Some(deploy) = service["deploy"].as_object_mut() {
                deploy.shift_remove("update_config");
                deploy.shift_remove("rollback_config");
            }
        }
    }
    services
}
