//! Dry-run findings for containers and tasks that run now, and would not start again under either engine.

use serde_json::Value;

use crate::check::task_of_container;
use crate::error::Result;
use crate::fact::Property;
use crate::finding::Finding;
use crate::host::Api;
use crate::json::{each, name, service, text};

/// `checks_digests` is false for a rollback, which gives dockerd the digests of the tasks' images itself.
pub(crate) fn findings(
    engine: &Api,
    containers: &[Value],
    checks_digests: bool,
) -> Result<Vec<Finding>> {
    let running = Vec::from_iter(
        containers
            .iter()
            .filter(|container| container["State"]["Running"] == true),
    );
    let mut found = Vec::new();
    for container in running
        .iter()
        .filter(|container| container["HostConfig"]["AutoRemove"] != true)
    {
        found.extend(missing_bind_sources(container));
        found.extend(missing_partners(container, &running));
        if checks_digests || !text(&container["Config"], "Image").contains('@') {
            found.extend(task_image(engine, container)?);
        }
    }
    found.dedup();
    Ok(found)
}

fn title(container: &Value) -> String {
    match service(container) {
        Some(service) => format!("Service {service}"),
        None => format!("Container {}", name(container)),
    }
}

/// `--mount` does not create its source, unlike `--volume`.
fn missing_bind_sources(container: &Value) -> impl Iterator<Item = Finding> {
    let is_missing = |mount: &&Value| {
        mount["Type"] == "bind"
            && mount["BindOptions"]["CreateMountpoint"] != true
            && matches!(std::fs::exists(text(mount, "Source")), Ok(false))
    };
    each(&container["HostConfig"]["Mounts"])
        .filter(is_missing)
        .map(|mount| {
            Finding::blocker(
                format!(
                    "{} could not start again: the source of its bind mount, {}, no longer exists.",
                    title(container),
                    text(mount, "Source")
                ),
                "Put it back at that path, or remove the mount",
            )
        })
}

/// The container whose namespace another one joins has to run again after the migration.
fn missing_partners(container: &Value, running: &[&Value]) -> Vec<Finding> {
    let runs_again = |partner: &str| {
        running.iter().any(|other| {
            let is_partner = name(other) == partner.trim_start_matches('/')
                || text(other, "Id").starts_with(partner);
            is_partner && service(other).is_none() && other["HostConfig"]["AutoRemove"] != true
        })
    };
    let mut found = Vec::new();
    for (mode, flag) in [
        ("NetworkMode", "--network"),
        ("PidMode", "--pid"),
        ("IpcMode", "--ipc"),
    ] {
        let partner = text(&container["HostConfig"], mode).strip_prefix("container:");
        if let Some(partner) = partner.filter(|partner| !runs_again(partner)) {
            found.push(Finding::blocker(
                format!(
                    "{} could not start again: it has {flag} container:{partner}, which is gone, is stopped, or ends with the engine.",
                    title(container)
                ),
                "Re-create it with a container that runs, or stop it",
            ));
        }
    }
    found
}

/// A task gets a new container, from the image that its name leads to by then.
fn task_image(engine: &Api, container: &Value) -> Result<Option<Finding>> {
    let Some(task) = task_of_container(container) else {
        return Ok(None);
    };
    let (image, id) = (
        text(&container["Config"], "Image"),
        text(container, "Image"),
    );
    let local = engine.find(&format!("/images/{image}/json"))?;
    if local.as_ref().is_some_and(|local| local["Id"] == id) {
        return Ok(None);
    }
    let (tag, has_digest) = image
        .split_once('@')
        .map_or((image, false), |(tag, _)| (tag, true));
    let title = title(container);
    let advice = if has_digest {
        format!("Run `docker pull {image}`, or deploy another image")
    } else {
        format!("To keep its image, run `docker tag {id} {tag}`")
    };
    if local.is_none()
        && let Some(error) = engine.registry_error(image)
    {
        let what = format!(
            "{title} could not start again: this host no longer has the name {image}, and it cannot be pulled ({error})."
        );
        return Ok(Some(Finding::blocker(what, advice)));
    }
    let what =
        format!("{title} gets the image that {image} leads to now, and not the one that it runs.");
    let finding =
        Finding::warning(what, advice).announcing(task.with(Property::ImageId(id.to_owned())));
    Ok((!has_digest).then_some(finding))
}
