//! Refuses files that do not fit together, and services that cannot be deployed.

use serde_json::{Map, Value};
use skep_objects::reference::Reference;

use super::LoadOptions;
use crate::compose::convert::environment_map;
use crate::compose::dialect::{self, Dialect};
use crate::compose::dotenv::Variables;
use crate::compose::source::Source;
use crate::compose::{depends, joins};
use crate::error::CliError;
use crate::program;

/// Removes services whose profiles are not active, and refuses those that cannot be deployed.
pub(super) fn check_services(
    services: &mut Map<String, Value>,
    options: &LoadOptions,
    dialect: Dialect,
    variables: &Variables,
) -> Result<(), CliError> {
    if dialect == Dialect::Compose {
        let more = variables.get("COMPOSE_PROFILES").unwrap_or_default();
        let more = more
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty());
        let mut profiles = options.profiles.clone();
        profiles.extend(more.map(str::to_owned));
        if profiles.is_empty() {
            // Services with the profile "" are active if no profile is chosen.
            profiles.push(String::new());
        }
        depends::activate(services, &profiles)?;
        if options.is_shown {
            joins::remove_empty_modes(services);
        } else {
            joins::resolve(services, &variables.budget)?;
        }
        depends::check(services)?;
    } else {
        // Docker reads the `env_file`s first, so mistakes in them are reported first.
        for service in services.values() {
            environment_map(service, variables)?;
        }
    }
    match options.is_shown {
        true => Ok(()),
        false => check_images(services),
    }
}

pub(super) fn check_same_version(sources: &[Source]) -> Result<(), CliError> {
    let mut versions = Vec::new();
    for source in sources {
        versions.push(dialect::version(&source.file)?);
    }
    versions.dedup();
    match &versions[..] {
        [one, other, ..] => Err(CliError::new(format!(
            "version mismatched between two composefiles : {one} and {other}"
        ))),
        _ => Ok(()),
    }
}

/// Refuses images that the daemon would refuse, such as `app:${TAG}` without a value.
pub(super) fn check_image_references(file: &Value) -> Result<(), CliError> {
    for (name, service) in file["services"].as_object().into_iter().flatten() {
        let image = service["image"].as_str().unwrap_or_default();
        let is_id = image
            .trim_start_matches("sha256:")
            .bytes()
            .all(|it| it.is_ascii_hexdigit());
        if !is_id && Reference::parse(image).is_err() {
            return Err(CliError::new(format!(
                "invalid image reference for service {name}: {image:?}"
            )));
        }
    }
    Ok(())
}

fn check_images(services: &Map<String, Value>) -> Result<(), CliError> {
    if let Some((name, _)) = services.iter().find(|(_, s)| !s["provider"].is_null()) {
        return Err(CliError::new(format!(
            "services.{name}.provider: service providers are not supported in a swarm"
        )));
    }
    let without =
        |(_, service): &(&String, &Value)| service["image"].as_str().unwrap_or_default().is_empty();
    match services.iter().find(without) {
        Some((name, service)) => {
            let hint = match program::is_skep() && !service["build"].is_null() {
                true => format!(
                    "\nSet 'image' as well as 'build'. {}",
                    dialect::BUILD_ADVICE
                ),
                false => String::new(),
            };
            Err(CliError::new(format!(
                "invalid image reference for service {name}: no image specified{hint}"
            )))
        }
        None => Ok(()),
    }
}
