//! Refuses a change of anything but the tags and digests of images. Deployers and followed images get no more.
//!
//! Whole specs are compared, so that a field that is added later is protected too.

use serde_json::Value;
use skep_manager::LeaderServices;
use skep_manager::support::ControlError;
use skep_objects::convert::service::from_spec;
use skep_objects::reference::Reference;
use skep_objects::service_image::STACK_IMAGE_LABEL;
use skep_objects::swarmkit::ServiceSpec;
use skep_store::Tx;

use crate::apply::completed;
use crate::records::{Result, Specs};
use crate::{objects, specs};

/// `current` has the specs that run.
pub fn check_stack(
    tx: &mut Tx,
    features: &LeaderServices,
    stack: &str,
    current: &Specs,
    wanted: &Specs,
) -> Result<()> {
    if let Some(name) = current
        .services
        .keys()
        .find(|name| !wanted.services.contains_key(*name))
    {
        return Err(refusal(&format!("service {name} would be removed")));
    }
    for (name, entry) in &wanted.services {
        let Some(old) = current.services.get(name) else {
            return Err(refusal(&format!("service {name} would be created")));
        };
        if old.depends_on != entry.depends_on {
            return Err(refusal(&format!("depends_on of service {name} differs")));
        }
        check_service(&old.spec.0, &completed(tx, features, &entry.spec.0)?)?;
    }
    match objects::changed(tx, stack, current, wanted).next() {
        Some((old, new, _)) => Err(refusal(&format!("{new} would replace {old}"))),
        None => Ok(()),
    }
}

/// A restart counts as no difference.
pub fn check_service(old: &ServiceSpec, new: &ServiceSpec) -> Result<()> {
    check_repository(old, new)?;
    let [before, after] = [old, new].map(without_image);
    let kind_of = |spec: &ServiceSpec| spec.mode.as_ref().map(std::mem::discriminant);
    let difference = first_difference(&before, &after)
        .or((kind_of(old) != kind_of(new)).then(|| "Mode".to_owned()));
    match difference {
        Some(field) => Err(refusal(&format!(
            "{field} of service {} differs",
            specs::name(old)
        ))),
        None => Ok(()),
    }
}

/// It must pass before any lookup, because that would send the service's registry login to the image's host.
pub fn check_repository(old: &ServiceSpec, new: &ServiceSpec) -> Result<()> {
    let repository = |image: &str| Some(Reference::parse(image).ok()?.canonical_name());
    let image = |spec: &ServiceSpec| {
        spec.container_spec()
            .map(|container| container.image.clone())
    };
    let allowed = image(old).and_then(|image| repository(&image));
    let in_file = specs::label(new, STACK_IMAGE_LABEL)
        .filter(|label| Some(*label) != specs::label(old, STACK_IMAGE_LABEL));
    let new_image = image(new).unwrap_or_default();
    for image in [&*new_image].into_iter().chain(in_file) {
        if allowed.is_none() || repository(image) != allowed {
            return Err(refusal(&format!(
                "{image} is not in the repository of service {}",
                specs::name(old)
            )));
        }
    }
    Ok(())
}

fn refusal(why: &str) -> ControlError {
    ControlError::Invalid(format!(
        "only the tags and digests of images may change, but {why}"
    ))
}

fn without_image(spec: &ServiceSpec) -> Value {
    let mut spec = specs::normalized(spec);
    spec.annotations
        .get_or_insert_default()
        .labels
        .remove(STACK_IMAGE_LABEL);
    // Clients take the platforms from the image.
    spec.task
        .get_or_insert_default()
        .placement
        .get_or_insert_default()
        .platforms
        .clear();
    if let Some(container) = spec.container_spec_mut() {
        container.image.clear();
    }
    serde_json::json!(from_spec(&spec))
}

/// The path of a field, such as `TaskTemplate.ContainerSpec.Env`. Clients send empty objects and lists for missing ones.
fn first_difference(old: &Value, new: &Value) -> Option<String> {
    let is_empty_list =
        |value: &Value| value.is_null() || value.as_array().is_some_and(Vec::is_empty);
    let is_object = |value: &Value| value.is_null() || value.is_object();
    if old == new || is_empty_list(old) && is_empty_list(new) {
        return None;
    }
    if !is_object(old) || !is_object(new) {
        return Some(String::new());
    }
    let mut keys = [old, new]
        .into_iter()
        .filter_map(Value::as_object)
        .flat_map(|fields| fields.keys());
    keys.find_map(|key| {
        let below = first_difference(&old[key], &new[key])?;
        Some(format!("{key}.{below}").trim_end_matches('.').to_owned())
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use skep_objects::convert::service::to_spec;

    use super::*;

    fn spec(pointer: &str, value: Value) -> ServiceSpec {
        let mut body = json!({
            "Name": "shop_web",
            "Labels": {STACK_IMAGE_LABEL: "shop:1"},
            "Mode": {"Replicated": {"Replicas": 1}},
            "TaskTemplate": {"ContainerSpec": {"Image": "shop:1"}},
        });
        let field = pointer
            .split('/')
            .fold(&mut body, |parent, key| &mut parent[key]);
        *field = value;
        to_spec(serde_json::from_value(body).unwrap()).unwrap()
    }

    #[test]
    fn only_a_tag_a_digest_and_a_restart_pass() {
        let old = spec("Name", json!("shop_web"));
        let digest = format!("docker.io/library/shop:2@sha256:{}", "0".repeat(64));
        for (pointer, value, refused) in [
            ("TaskTemplate/ContainerSpec/Image", json!(digest), None),
            ("TaskTemplate/ForceUpdate", json!(3), None),
            ("TaskTemplate/Resources", json!({}), None),
            (
                "TaskTemplate/ContainerSpec/Image",
                json!("other.test/shop:1"),
                Some("repository"),
            ),
            (
                "Labels/com.docker.stack.image",
                json!("other:1"),
                Some("repository"),
            ),
            (
                "Labels/skep.http",
                json!("a.test"),
                Some("Labels.skep.http of"),
            ),
            (
                "Mode/Replicated/Replicas",
                json!(0),
                Some("Mode.Replicated.Replicas"),
            ),
            (
                "TaskTemplate/ContainerSpec/Init",
                json!(false),
                Some("Init"),
            ),
            (
                "TaskTemplate/ContainerSpec/CapabilityAdd",
                json!(["ALL"]),
                Some("CapabilityAdd"),
            ),
            (
                "TaskTemplate/ContainerSpec/Mounts",
                json!([{"Type": "bind", "Source": "/", "Target": "/a"}]),
                Some("Mounts"),
            ),
        ] {
            let error = check_service(&old, &spec(pointer, value))
                .err()
                .map(|error| error.to_string());
            assert_eq!(error.is_some(), refused.is_some(), "{pointer}: {error:?}");
            assert!(
                error
                    .unwrap_or_default()
                    .contains(refused.unwrap_or_default()),
                "{pointer}"
            );
        }
    }
}
