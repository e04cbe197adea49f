//! Versions of secrets and configs.
//!
//! Docker's secrets and configs are immutable. New content needs a new object: `app.v2` beside `app`,
//! with labels that name the object it is a version of. Services switch to it by ordinary updates, with
//! their order, monitoring, failure action and rollback. A version is removed when no service, previous
//! spec or release refers to it.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use skep_client::url;
pub(crate) use skep_objects::VERSION_LABEL;
pub(crate) use skep_objects::VERSION_OF_LABEL;

use super::objects::text;
use super::releases::{is_blocked, is_unsupported};
use super::typed::get;
use crate::context::Context;
use crate::error::{CliError, ErrorCause, cause_of};
use crate::json::elements;

/// Longest name of a secret or config.
const MAX_NAME_LENGTH: usize = 64;

/// One version of a secret or config.
#[derive(Debug, Clone)]
pub(crate) struct Version {
    pub number: u64,
    pub object: Value,
}

impl Version {
    pub(crate) fn id(&self) -> &str {
        text(&self.object, "/ID")
    }

    /// The object's name, such as `app.v2`.
    pub(crate) fn name(&self) -> &str {
        text(&self.object, "/Spec/Name")
    }
}

/// The name that users know: `app` for `app.v2`.
pub(crate) fn versionless_name(object: &Value) -> &str {
    object["Spec"]["Labels"][VERSION_OF_LABEL]
        .as_str()
        .filter(|name| !name.is_empty())
        .unwrap_or_else(|| text(object, "/Spec/Name"))
}

pub(crate) fn number(object: &Value) -> u64 {
    object["Spec"]["Labels"][VERSION_LABEL]
        .as_str()
        .and_then(|number| number.parse().ok())
        .unwrap_or(1)
}

/// The versions of a name, oldest first. `kind` is `secret` or `config`.
pub(crate) async fn versions(
    context: &Context,
    kind: &str,
    name: &str,
) -> Result<Vec<Version>, CliError> {
    // The names of all versions begin with it. Long ones are cut.
    let beginning: String = name.chars().take(MAX_NAME_LENGTH - 8).collect();
    let filter = json!({"name": {beginning: true}}).to_string();
    let path = url(&format!("/{kind}s"), &[("filters", &filter)]);
    let found = context.client.get(&path).await?;
    let mut all: Vec<Version> = elements(&found)
        .filter(|object| versionless_name(object) == name)
        .map(|object| Version {
            number: number(object),
            object: object.clone(),
        })
        .collect();
    all.sort_by_key(|version| version.number);
    Ok(all)
}

/// The newest version of a name.
pub(crate) async fn newest(
    context: &Context,
    kind: &str,
    name: &str,
) -> Result<Option<Version>, CliError> {
    Ok(versions(context, kind, name).await?.pop())
}

/// The number of a version that waits for its release.
pub(crate) const STAGED: u64 = 0;

/// Creates a version after the `known` ones. `body` is its spec without the name.
pub(crate) async fn create(
    context: &Context,
    kind: &str,
    name: &str,
    known: &[Version],
    is_staged: bool,
    mut body: Value,
) -> Result<Version, CliError> {
    let mut next = known.last().map_or(1, |newest| newest.number) + 1;
    // A staged version has the name of a number that it does not have yet.
    while known
        .iter()
        .any(|version| version.name() == version_name(name, next))
    {
        next += 1;
    }
    let number = if is_staged { STAGED } else { next };
    body["Name"] = version_name(name, next).into();
    body["Labels"][VERSION_OF_LABEL] = name.into();
    body["Labels"][VERSION_LABEL] = number.to_string().into();
    let answer = context
        .client
        .post(&format!("/{kind}s/create"), &body)
        .await?;
    if let Some(spec) = body.as_object_mut() {
        spec.shift_remove("Data");
    }
    let object = json!({"ID": answer["ID"], "Spec": body});
    Ok(Version { number, object })
}

fn version_name(name: &str, number: u64) -> String {
    let end = format!(".v{number}");
    let beginning: String = name.chars().take(MAX_NAME_LENGTH - end.len()).collect();
    format!("{}{end}", beginning.trim_end_matches(['.', '-', '_']))
}

/// Fields of a service's references to one kind: list, id, name.
pub(crate) fn fields(kind: &str) -> [&'static str; 3] {
    match kind {
        "secret" => ["Secrets", "SecretID", "SecretName"],
        _ => ["Configs", "ConfigID", "ConfigName"],
    }
}

/// Switches the references to these ids to a version. Returns whether there were any.
pub(crate) fn switch_references(
    spec: &mut Value,
    kind: &str,
    ids: &BTreeSet<String>,
    version: &Version,
) -> bool {
    let [list, id, name] = fields(kind);
    let mut switched = false;
    let references = spec
        .pointer_mut(&format!("/TaskTemplate/ContainerSpec/{list}"))
        .and_then(Value::as_array_mut);
    for reference in references.into_iter().flatten() {
        let known = text(reference, &format!("/{id}"));
        if ids.contains(known) && known != version.id() {
            reference[id] = version.id().into();
            reference[name] = version.name().into();
            switched = true;
        }
    }
    switched
}

/// Ids of one kind that services, or their previous specs, refer to.
pub(crate) fn referenced_ids(services: &[Value], kind: &str) -> BTreeSet<String> {
    let [list, id, _] = fields(kind);
    let specs = services
        .iter()
        .flat_map(|service| [&service["Spec"], &service["PreviousSpec"]]);
    specs
        .filter_map(|spec| {
            spec.pointer(&format!("/TaskTemplate/ContainerSpec/{list}"))?
                .as_array()
        })
        .flatten()
        .map(|reference| text(reference, &format!("/{id}")).to_owned())
        .collect()
}

/// Removes versions that are not the newest and that nothing refers to. One that came into use
/// meanwhile stays: the daemon says so.
pub(crate) async fn remove_superseded(
    context: &Context,
    kind: &str,
    name: &str,
) -> Result<Vec<String>, CliError> {
    let mut all = versions(context, kind, name).await?;
    all.pop();
    if all.is_empty() {
        return Ok(Vec::new());
    }
    let services = context.client.get("/services").await?;
    let mut used = referenced_ids(services.as_array().map_or(&[], Vec::as_slice), kind);
    match get::<Vec<String>>(&context.client, "/stacks/kept-objects").await {
        // A rollback may need any of them.
        Err(error) if is_blocked(&error) => return Ok(Vec::new()),
        Err(error) if is_unsupported(&error) => {}
        kept => used.extend(kept?),
    }
    let mut removed = Vec::new();
    // The leader removes staged ones, which may belong to a deployment that is being prepared.
    all.retain(|version| version.number != STAGED && !used.contains(version.id()));
    for version in &all {
        let path = format!("/{kind}s/{}", version.id());
        match context.client.delete(&path).await {
            Ok(_) => removed.push(version.name().to_owned()),
            Err(error) if error.is_not_found() || error.status == Some(400) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(removed)
}

/// Whether the daemon refused an update because the content would change.
pub(crate) fn is_change_of_content(error: &CliError) -> bool {
    cause_of(error) == ErrorCause::Immutable
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(id: &str, name: &str) -> Version {
        Version {
            number: 2,
            object: json!({"ID": id, "Spec": {"Name": name}}),
        }
    }

    #[test]
    fn names_of_versions_fit() {
        assert_eq!(version_name("app", 2), "app.v2");
        let long = "a".repeat(64);
        assert_eq!(version_name(&long, 12).len(), 64);
        assert!(version_name(&long, 12).ends_with("a.v12"));
        let object = json!({"Spec": {"Name": "app.v2", "Labels": {"skep.version.of": "app", "skep.version": "2"}}});
        assert_eq!((versionless_name(&object), number(&object)), ("app", 2));
        let object = json!({"Spec": {"Name": "app"}});
        assert_eq!((versionless_name(&object), number(&object)), ("app", 1));
    }

    #[test]
    fn references_are_switched_and_files_stay() {
        let reference =
            json!({"File": {"Name": "/etc/app"}, "ConfigID": "c1", "ConfigName": "app"});
        let other = json!({"File": {"Name": "/x"}, "ConfigID": "c9", "ConfigName": "x"});
        let mut spec =
            json!({"TaskTemplate": {"ContainerSpec": {"Configs": [reference, other.clone()]}}});
        let ids = BTreeSet::from(["c1".to_owned()]);
        assert!(switch_references(
            &mut spec,
            "config",
            &ids,
            &version("c2", "app.v2")
        ));
        assert_eq!(
            spec["TaskTemplate"]["ContainerSpec"]["Configs"],
            json!([{"File": {"Name": "/etc/app"}, "ConfigID": "c2", "ConfigName": "app.v2"}, other])
        );
        assert!(!switch_references(
            &mut spec,
            "config",
            &ids,
            &version("c2", "app.v2")
        ));
        assert!(!switch_references(
            &mut spec,
            "secret",
            &ids,
            &version("c2", "app.v2")
        ));
    }

    #[test]
    fn a_previous_spec_keeps_its_version() {
        let uses =
            |id: &str| json!({"TaskTemplate": {"ContainerSpec": {"Secrets": [{"SecretID": id}]}}});
        let services = [json!({"Spec": uses("s2"), "PreviousSpec": uses("s1")})];
        let used: Vec<_> = referenced_ids(&services, "secret").into_iter().collect();
        assert_eq!(used, ["s1", "s2"]);
    }
}
