//! Chooses the dialect of the files. They are read once, because one may be standard input.

use std::path::PathBuf;

use serde_json::Value;

use super::checks::check_image_references;
use super::{LoadOptions, StackFile, dialect_of, directory, load_as};
use crate::compose::dialect::Dialect;
use crate::compose::limits::Budget;
use crate::compose::source::{Source, parse, read};
use crate::error::CliError;

const DOCKER: Dialect = Dialect::Docker { exact: true };
/// A service that has it cannot work in Docker's format, which ignores it.
pub(crate) const NETWORK_MODE: &str = "network_mode";
const COMPOSE_ONLY_KEYS: [&str; 5] = [
    NETWORK_MODE,
    "restart",
    "depends_on",
    "container_name",
    "links",
];

type Attempt<T> = Result<(StackFile, Result<T, CliError>), CliError>;

pub(crate) struct Project<'a> {
    options: &'a LoadOptions,
    sources: Vec<Source>,
    dir: PathBuf,
    budget: Budget,
}

impl<'a> Project<'a> {
    pub(crate) fn read(options: &'a LoadOptions) -> Result<Self, CliError> {
        let dir = directory(options)?;
        let budget = Budget::default();
        let mut sources = Vec::new();
        if let Some(text) = &options.text {
            let source = parse(text.as_bytes())?;
            budget.spend_on(&source.file)?;
            sources.push(source);
        }
        for name in &options.files {
            sources.push(read(name, &budget)?);
        }
        Ok(Self {
            options,
            sources,
            dir,
            budget,
        })
    }

    /// Loads and converts. A dialect accepts a file only if `convert` does too. Its result is returned separately,
    /// so that warnings can be printed before its error.
    pub(crate) fn load_and<T>(
        &self,
        convert: impl Fn(&StackFile) -> Result<T, CliError>,
    ) -> Attempt<T> {
        let attempt = |dialect| {
            self.load_as(dialect, self.options).map(|loaded| {
                let converted = convert(&loaded);
                (loaded, converted)
            })
        };
        let dialect = self
            .options
            .dialect
            .unwrap_or_else(|| dialect_of(&self.sources));
        let refusal = |result: &Attempt<T>| {
            let message = match result {
                Ok((_, Ok(_))) if self.options.is_shown => return None,
                Ok((loaded, Ok(_))) => check_image_references(&loaded.file).err()?.message,
                Ok((_, Err(error))) | Err(error) => error.message.clone(),
            };
            // A hint in parentheses would advise what is about to be done.
            message.split("\n(").next().map(str::to_owned)
        };
        let has_version = dialect == (Dialect::Docker { exact: false });
        let (first, falls_back) = match self.options.prefers_docker && !self.has_dialect_flags() {
            true => (attempt(DOCKER), !has_version),
            false => (attempt(dialect), has_version && self.options.falls_back),
        };
        let Some(reason) = refusal(&first).filter(|_| falls_back) else {
            return first;
        };
        let second = attempt(Dialect::Compose);
        if has_version && refusal(&second).is_some() {
            return first;
        }
        let (mut loaded, converted) = second?;
        loaded.warnings.push(format!(
            "WARNING: using the Compose Specification, which reads .env and env_file differently, because \
             Docker's format rejects the file: {reason}"
        ));
        loaded.fallback_reason = has_version.then_some(reason);
        Ok((loaded, converted))
    }

    /// The files as they are written, as one YAML stream.
    pub(crate) fn text(&self) -> String {
        let texts = self.sources.iter().map(|source| &*source.text);
        Vec::from_iter(texts).join("\n---\n")
    }

    pub(crate) fn load_in(&self, dialect: Dialect) -> Result<StackFile, CliError> {
        self.load_as(dialect, self.options)
    }

    /// A key of the files that only Compose applies.
    pub(crate) fn compose_only_key(&self) -> Option<&'static str> {
        let is_used = |key: &&str| self.services().any(|it| it.get(*key).is_some());
        COMPOSE_ONLY_KEYS.into_iter().find(is_used)
    }

    /// Whether the files have a setting in `deploy` that is usual for a swarm.
    pub(crate) fn is_for_swarm(&self) -> bool {
        self.swarm_keys().next().is_some()
    }

    /// Compose has `replicas` too, so other keys decide for a file that has only that.
    fn is_for_compose(&self) -> bool {
        let is_relative = |mount: &Value| {
            let source = mount.as_str().or(mount["source"].as_str());
            source.is_some_and(|it| it.starts_with('.'))
        };
        let volumes = self.services().filter_map(|it| it["volumes"].as_array());
        let has_compose_keys =
            self.compose_only_key().is_some() || volumes.flatten().any(is_relative);
        self.swarm_keys()
            .all(|key| key == "replicas" && has_compose_keys)
    }

    fn swarm_keys(&self) -> impl Iterator<Item = &String> {
        let deploy = self.services().filter_map(|it| it["deploy"].as_object());
        let is_neutral = |key: &str, value: &Value| match key {
            "resources" | "restart_policy" => true,
            "labels" => has_only_own_labels(value),
            _ => false,
        };
        let keys = deploy.flatten().filter(move |it| !is_neutral(it.0, it.1));
        keys.map(|it| it.0)
    }

    fn services(&self) -> impl Iterator<Item = &Value> {
        let sections = self
            .sources
            .iter()
            .filter_map(|it| it.file["services"].as_object());
        sections.flat_map(|it| it.values())
    }

    /// Whether there is a `.env` that the Compose Specification would take values from.
    pub(crate) fn needs_dotenv(&self, stack: &str) -> bool {
        let services = |ignores_dotenv| {
            let options = LoadOptions {
                ignores_dotenv,
                ..self.options.clone()
            };
            let loaded = self.load_as(Dialect::Compose, &options).ok()?;
            Some(crate::compose::convert(&loaded, stack).ok()?.services)
        };
        crate::caller::has_file(self.dir.join(".env"))
            && services(false).is_some_and(|with| Some(with) != services(true))
    }

    /// The names that the files' own services have in this stack, in any dialect.
    pub(crate) fn service_names(&self, stack: &str) -> Vec<String> {
        let sections = self
            .sources
            .iter()
            .filter_map(|it| it.file["services"].as_object());
        sections
            .flatten()
            .map(|(key, _)| format!("{stack}_{}", key.replace('.', "-")))
            .collect()
    }

    /// The files in the dialect that an earlier deployment may have had.
    pub(crate) fn load_other(&self, chosen: Dialect) -> Option<StackFile> {
        match chosen {
            DOCKER => self.load_as(dialect_of(&self.sources), self.options).ok(),
            Dialect::Docker { exact: false } => self.load_as(Dialect::Compose, self.options).ok(),
            Dialect::Compose => {
                let docker = self.load_as(DOCKER, self.options).ok();
                docker.or_else(|| self.load_with_docker_s_values())
            }
        }
    }

    /// For a file with keys that Docker rejects: without `.env`, with `env_file` taken literally, and creating no host paths.
    fn load_with_docker_s_values(&self) -> Option<StackFile> {
        let options = LoadOptions {
            ignores_dotenv: true,
            env_files: Vec::new(),
            ..self.options.clone()
        };
        let mut loaded = self.load_as(Dialect::Compose, &options).ok()?;
        for service in loaded
            .file
            .get_mut("services")?
            .as_object_mut()?
            .values_mut()
        {
            let files = service.get_mut("env_file").and_then(Value::as_array_mut);
            for file in files.into_iter().flatten().filter_map(Value::as_object_mut) {
                file.insert("format".to_owned(), "raw".into());
            }
            let mounts = service.get_mut("volumes").and_then(Value::as_array_mut);
            for creates in mounts
                .into_iter()
                .flatten()
                .filter_map(|it| it.pointer_mut("/bind/create_host_path"))
            {
                *creates = false.into();
            }
        }
        Some(loaded)
    }

    fn has_dialect_flags(&self) -> bool {
        let options = self.options;
        options.dialect.is_some() || !options.profiles.is_empty() || !options.env_files.is_empty()
    }

    fn load_as(&self, dialect: Dialect, options: &LoadOptions) -> Result<StackFile, CliError> {
        let (sources, dir) = (self.sources.clone(), self.dir.clone());
        let mut loaded = load_as(dialect, sources, options, dir, self.budget.fork())?;
        loaded.is_for_compose = self.is_for_compose();
        Ok(loaded)
    }
}

/// A file that has skep's labels, such as a hook's, was not written for Docker's swarm because of them.
fn has_only_own_labels(labels: &Value) -> bool {
    let listed = labels.as_array().into_iter().flatten();
    let keys = labels.as_object().into_iter().flat_map(|it| it.keys());
    listed
        .filter_map(Value::as_str)
        .chain(keys.map(String::as_str))
        .all(|it| it.starts_with("skep."))
}
