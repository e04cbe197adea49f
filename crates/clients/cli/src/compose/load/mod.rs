//! Loads and merges files into one validated stack file.

mod checks;
mod project;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::{Map, Value, json};

use self::checks::{check_same_version, check_services};
pub(crate) use self::project::{NETWORK_MODE, Project};
use super::builds::{self, Build};
use super::decryption::Decryption;
use super::dialect::Dialect;
use super::dotenv::Variables;
use super::interpolate::interpolate;
use super::limits::{Budget, check_name};
use super::merge::merge;
use super::source::Source;
use super::{
    aliases, extends, external_objects, host_addresses, ignored_keys, include, long_forms, schema,
    static_addresses, tags, typed_values,
};
use crate::caller;
use crate::error::CliError;

/// The sections with named entries.
pub(super) const SECTIONS: [&str; 5] = ["services", "volumes", "networks", "secrets", "configs"];

#[derive(Debug, Default, Clone)]
pub(crate) struct LoadOptions {
    /// `-` is standard input.
    pub files: Vec<String>,
    /// The content of a file, in place of `files`.
    pub text: Option<String>,
    /// `None` if the files decide.
    pub dialect: Option<Dialect>,
    /// Without a `dialect`, Docker's rules apply to all files that they accept.
    pub prefers_docker: bool,
    /// Without a `dialect`, the specification applies to files with a version that Docker's rules reject.
    pub falls_back: bool,
    /// The name of the stack, if it is known.
    pub stack: Option<String>,
    /// Leaves `$VARIABLES` as they are.
    pub no_interpolation: bool,
    pub profiles: Vec<String>,
    /// Replace `.env`.
    pub env_files: Vec<String>,
    pub ignores_dotenv: bool,
    /// Variables that come with `text`, as lines of a `.env` file. They also replace `.env`.
    pub variables: String,
    /// Whether the file is only printed: then ignored keys stay, and images may be missing.
    pub is_shown: bool,
    /// Whether `build` keys are used instead of ignored.
    pub builds: bool,
    /// Decrypt the files that SOPS has encrypted.
    pub sops_keys: Option<skep_sops::Keys>,
}

/// A stack file after merging and validation, with all short forms expanded.
#[derive(Debug)]
pub(crate) struct StackFile {
    /// Sections are maps, and services have their long forms.
    pub file: Value,
    pub dialect: Dialect,
    /// The directory for relative paths.
    pub dir: PathBuf,
    pub(super) variables: Variables,
    pub warnings: Vec<String>,
    pub builds: Vec<Build>,
    /// The names that services with `build` and without `image` have got.
    pub built_images: Vec<String>,
    /// Why the stack cannot work. A new stack is refused, and a running one gets a warning.
    pub defect: Option<String>,
    /// The network aliases that come from `container_name` and `links`.
    pub added_aliases: BTreeSet<String>,
    /// Why the file is not read in Docker's format, although it has a version.
    pub fallback_reason: Option<String>,
    /// Whether the file seems to be written for Compose, and not for a swarm.
    pub is_for_compose: bool,
}

pub(crate) fn load(options: &LoadOptions) -> Result<StackFile, CliError> {
    Project::read(options)?
        .load_and(|_| Ok(()))
        .map(|(loaded, _)| loaded)
}

fn load_as(
    dialect: Dialect,
    sources: Vec<Source>,
    options: &LoadOptions,
    dir: PathBuf,
    budget: Budget,
) -> Result<StackFile, CliError> {
    // Only `--dialect docker` drops skep's warnings, and keeps the bridge networks that no swarm accepts.
    let is_strict = options.dialect == Some(Dialect::Docker { exact: true });
    if let Dialect::Docker { .. } = dialect {
        check_same_version(&sources)?;
    }
    let variables = variables(options, dialect, &dir, budget)?;
    let loader = Loader {
        dialect,
        interpolates: !options.no_interpolation,
        is_shown: options.is_shown,
        builds: options.builds,
    };
    let merged = loader.merged(sources, &dir, &variables, &mut Vec::new());
    // Such a variable counts as missing, which may be the cause of another error.
    variables.refuse_encrypted()?;
    let mut file = merged?;
    let mut warnings: Vec<String> = variables
        .unset()
        .iter()
        .filter(|_| dialect == Dialect::Compose)
        .map(|name| format!("The {name:?} variable is not set. Defaulting to a blank string."))
        .collect();
    if !is_strict {
        let ignored_mistakes = variables.ignored_mistakes();
        warnings.extend(
            ignored_mistakes
                .iter()
                .map(|why| format!("Passing over: {why}")),
        );
    }
    let (mut builds, mut built_images) = (Vec::new(), Vec::new());
    let (secrets, mut build_secrets) = (file["secrets"].clone(), BTreeSet::new());
    if let Some(Value::Object(services)) = file.get_mut("services") {
        // Docker's CLI knows no builds, and so no last build.
        let knows_builds = !options.prefers_docker && !is_strict && !options.is_shown;
        if options.builds || knows_builds {
            let stack = options.stack.as_deref().unwrap_or_default();
            built_images = builds::name_images(services, stack);
            build_secrets = builds::used_secrets(services);
        }
        check_services(services, options, dialect, &variables)?;
        built_images.retain(|image| services.values().any(|service| service["image"] == **image));
        if options.builds {
            builds = builds::take(services, &secrets, &dir, &variables)?;
        } else if knows_builds {
            warnings.extend(builds::skip(services));
        }
        if !options.is_shown || dialect == Dialect::Compose {
            host_addresses::normalise(services);
            ignored_keys::merge_equal_ports(services);
        } else if dialect == (Dialect::Docker { exact: false }) {
            host_addresses::to_short_form(services);
        } else {
            warnings.extend(ignored_keys::remove_host_addresses(services));
        }
        if !options.is_shown {
            warnings.extend(host_addresses::move_to_label(services)?);
        }
    }
    builds::remove_own_secrets(&mut file, &build_secrets);
    warnings.extend(external_objects::check(&file, dialect)?);
    if !options.is_shown || dialect == Dialect::Compose {
        long_forms::add_predefined_networks(&mut file);
    }
    let (mut defect, mut added_aliases) = (None, BTreeSet::new());
    if !options.is_shown {
        let bridges = (!is_strict).then(|| ignored_keys::replace_bridges(&mut file));
        warnings.extend(bridges.into_iter().flatten());
        if dialect == Dialect::Compose {
            defect = static_addresses::unreachable_dns(&file);
            warnings.extend(static_addresses::warnings(&file));
            added_aliases = aliases::apply(&mut file, &variables.budget)?;
        }
        warnings.extend(dialect.remove_ignored_keys(&mut file));
    }
    Ok(StackFile {
        file,
        dialect,
        dir,
        variables,
        warnings,
        builds,
        built_images,
        defect,
        added_aliases,
        fallback_reason: None,
        is_for_compose: false,
    })
}

/// The directory for relative paths.
fn directory(options: &LoadOptions) -> Result<PathBuf, CliError> {
    match options.files.first().map(String::as_str) {
        None if options.text.is_none() => Err(CliError::new(
            "Specify a Compose file (with --compose-file)",
        )),
        None | Some("-") => Ok(caller::working_dir()?),
        Some(first) => Ok(parent_dir(&std::path::absolute(first)?)),
    }
}

fn dialect_of(sources: &[Source]) -> Dialect {
    let dialects = sources.iter().map(|source| Dialect::of(&source.file));
    let common = dialects.reduce(|first, second| match first == second {
        true => first,
        false => Dialect::Docker { exact: false },
    });
    common.unwrap_or(Dialect::Compose)
}

/// Only the specification knows `.env`.
fn variables(
    options: &LoadOptions,
    dialect: Dialect,
    dir: &Path,
    budget: Budget,
) -> Result<Variables, CliError> {
    let stack = options.stack.as_deref().unwrap_or_default();
    let decryption = options
        .sops_keys
        .clone()
        .map(|keys| Arc::new(Decryption::new(keys, stack, dir)));
    if let Dialect::Docker { .. } = dialect {
        return Variables::for_docker_format(budget)
            .with_decryption(decryption)
            .with_given(&options.variables);
    }
    let variables =
        Variables::for_specification(options.stack.clone(), budget).with_decryption(decryption);
    let mut variables = variables.with_given(&options.variables)?;
    if !options.variables.trim().is_empty() {
        return Ok(variables);
    }
    for file in &options.env_files {
        variables = variables.with_file(&std::path::absolute(file)?, true)?;
    }
    if options.env_files.is_empty() && !options.ignores_dotenv {
        variables = variables.with_file(&dir.join(".env"), false)?;
    }
    Ok(variables)
}

/// Fills in the values of `.env` for variables that a service only names.
fn add_dotenv_values(file: &mut Value, variables: &Variables) -> Result<(), CliError> {
    let services = file.get_mut("services").and_then(Value::as_object_mut);
    for (_, service) in services.into_iter().flatten() {
        let environment = service
            .get_mut("environment")
            .and_then(Value::as_object_mut);
        for (name, value) in environment.into_iter().flatten() {
            if value.is_null() {
                *value = variables.get(name).into();
                variables.budget.spend_on(value)?;
            }
        }
    }
    Ok(())
}

pub(super) fn parent_dir(path: &Path) -> PathBuf {
    path.parent().unwrap_or(Path::new("/")).to_owned()
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Loader {
    pub(super) dialect: Dialect,
    interpolates: bool,
    is_shown: bool,
    pub(super) builds: bool,
}

impl Loader {
    /// Merges the files of a project. `trail` holds the files that include this one.
    pub(super) fn merged(
        self,
        sources: Vec<Source>,
        dir: &Path,
        variables: &Variables,
        trail: &mut Vec<PathBuf>,
    ) -> Result<Value, CliError> {
        let mut merged = Value::Null;
        let mut included = Value::Null;
        for Source { file, tags, .. } in sources {
            let mut file = self.checked(file, variables)?;
            if self.dialect == Dialect::Compose {
                let imports = file.as_object_mut().and_then(|f| f.shift_remove("include"));
                if let Some(imports) = imports {
                    include::include(self, &imports, dir, variables, trail, &mut included)?;
                }
            }
            if self.builds {
                builds::expand(&mut file, dir);
            }
            long_forms::expand_short_forms(&mut file, dir, self.dialect, &variables.budget)?;
            if self.dialect == Dialect::Compose {
                extends::resolve(self, &mut file, dir, variables, &tags)?;
                tags::remove_tagged(&mut merged, &tags);
            }
            merged = match (merged, self.dialect) {
                (Value::Null, Dialect::Docker { .. }) => file,
                (Value::Null, Dialect::Compose) => merge(json!({}), file, self.dialect),
                (merged, dialect) => merge(merged, file, dialect),
            };
            if self.dialect == Dialect::Compose {
                tags::remove_reset(&mut merged, &tags);
            }
        }
        if self.dialect == Dialect::Compose {
            add_dotenv_values(&mut merged, variables)?;
        }
        if included.is_object() {
            include::import(&mut merged, included)?;
        }
        Ok(merged)
    }

    /// Substitutes the variables of a file, and checks its keys. Short forms stay.
    pub(super) fn checked(self, mut file: Value, variables: &Variables) -> Result<Value, CliError> {
        for section in SECTIONS {
            let mut names = file[section].as_object().into_iter().flat_map(Map::keys);
            names.try_for_each(|name| check_name(section, name))?;
        }
        self.dialect.refuse_forbidden_keys(&file, self.is_shown)?;
        if let (Value::Object(file), Dialect::Compose) = (&mut file, self.dialect) {
            // The specification ignores the version.
            file.shift_remove("version");
        }
        if self.interpolates {
            for (section, content) in file.as_object_mut().into_iter().flatten() {
                interpolate(content, section, variables)?;
            }
        }
        typed_values::cast(&mut file);
        schema::check(&file, self.dialect)?;
        Ok(file)
    }
}

#[cfg(test)]
mod tests;
