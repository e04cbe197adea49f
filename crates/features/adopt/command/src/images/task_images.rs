//! Lets the tasks of a host find their images after a rollback. Their names may have a digest that only skep's nodes know,
//! or whose registry is down.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use skep_objects::reference::Reference;

use crate::error::{AdoptError, Result};
use crate::host::{Api, Host};
use crate::journal::Step;
use crate::json::{read_optional, service, text};

/// The newest container of each service whose image has a digest.
pub(crate) fn with_digests(containers: &[Value]) -> Vec<Value> {
    let mut tasks = Vec::from_iter(
        containers
            .iter()
            .filter(|container| image(container).contains('@')),
    );
    tasks.sort_by_key(|container| {
        (
            container["State"]["Running"] == true,
            text(container, "Created"),
        )
    });
    let by_service = tasks
        .into_iter()
        .filter_map(|container| Some((service(container)?, container.clone())));
    BTreeMap::from_iter(by_service).into_values().collect()
}

fn image(container: &Value) -> &str {
    text(&container["Config"], "Image")
}

/// Adds the digests to the names in dockerd's classic store. A name may lead to an image that is loaded only later.
pub(super) fn name_in_classic_store(host: &Host, tasks: &[Value]) -> Result<Option<Step>> {
    if host.containerd.is_some() || tasks.is_empty() {
        return Ok(None);
    }
    let path = host
        .docker
        .join("image")
        .join(text(&host.info, "Driver"))
        .join("repositories.json");
    let mut names: Value = read_optional(&path)?.unwrap_or_else(|| json!({}));
    if !names.is_object() {
        return Err(AdoptError::content(path, "it is not a JSON object"));
    }
    for task in tasks {
        let Ok(reference) = Reference::parse(image(task)) else {
            continue;
        };
        let repository = reference.familiar_name();
        let name = format!("{repository}@{}", reference.digest().unwrap_or_default());
        names["Repositories"][repository][name] = task["Image"].clone();
    }
    Step::write(path, names.to_string(), 0o600).map(Some)
}

/// containerd's store knows a digest only if it has pulled that manifest. Names the running tasks that would not get theirs.
pub(crate) fn unavailable(host: &Host, skep: &Api, tasks: &[Value]) -> Vec<String> {
    if host.containerd.is_none() || tasks.is_empty() {
        return Vec::new();
    }
    // A store that can only be read through dockerd counts as empty.
    let dockers = super::migrated_ids(host).unwrap_or_default();
    let new = tasks
        .iter()
        .filter(|task| task["State"]["Running"] == true && !dockers.contains(text(task, "Image")));
    let problems = new.filter_map(|task| {
        let error = skep.registry_error(image(task))?;
        Some(format!(
            "service {} runs {}, which Docker could not pull ({error}): push the image to a registry, and deploy it from there",
            service(task)?,
            image(task)
        ))
    });
    problems.collect()
}
