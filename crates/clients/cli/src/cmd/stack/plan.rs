//! What a deployment would do, for its dry run and the dashboard.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::Value;
use skep_client::{escape, url};

use super::digests::Digests;
use super::remove::{list, sorted};
use super::services::follows_image;
use super::{differences, of_stack, prune, volumes};
use crate::cmd::objects::text;
use crate::cmd::service::image_digest::running_image;
use crate::cmd::versions;
use crate::compose::{IMAGE_LABEL, PREDEFINED, Stack};
use crate::context::Context;
use crate::error::CliError;

const IMAGE: &str = "/TaskTemplate/ContainerSpec/Image";

#[derive(Debug, PartialEq, Eq, serde::Serialize)]
pub(super) struct Change {
    pub verb: &'static str,
    pub kind: &'static str,
    pub name: String,
    why: String,
    /// What happens to a service's tasks and data.
    pub effects: Vec<String>,
    /// The image with its new digest, if its name is unchanged.
    #[serde(skip)]
    pub new_image: Option<String>,
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:<6} {:<7} {}", self.verb, self.kind, self.name)?;
        if !self.why.is_empty() {
            write!(f, " ({})", self.why)?;
        }
        self.effects
            .iter()
            .try_for_each(|it| write!(f, "\n       {it}"))
    }
}

fn change(verb: &'static str, kind: &'static str, name: &str, why: &str) -> Change {
    Change {
        verb,
        kind,
        name: name.to_owned(),
        why: why.to_owned(),
        effects: Vec::new(),
        new_image: None,
    }
}

/// For a service whose update the daemon would not apply.
pub(super) fn keep_service(changes: &mut [Change], name: &str, why: &str) {
    if let Some(found) = changes
        .iter_mut()
        .find(|it| it.kind == "service" && it.name == name)
    {
        *found = change("keep", "service", name, why);
    }
}

/// Every change, in the order in which it would be made. Nothing is changed.
pub(super) async fn changes(
    context: &Context,
    name: &str,
    stack: &Stack,
    prunes: bool,
    digests: &Digests,
    always_resolves: bool,
) -> Result<Vec<Change>, CliError> {
    let mut changes = Vec::new();
    let services = list(context, "/services", &of_stack(name)).await?;
    if prunes {
        for service in sorted(services.clone()) {
            let known = text(&service, "/Spec/Name");
            if stack.services.iter().all(|spec| spec["Name"] != known) {
                changes.push(change("remove", "service", known, ""));
            }
        }
    }
    let networks = list(context, "/networks", "{}").await?;
    for body in &stack.networks {
        let name = text(body, "/Name");
        let is_there = networks.iter().any(|network| network["Name"] == name);
        let verb = if is_there { "keep" } else { "create" };
        changes.push(change(verb, "network", name, ""));
    }
    for (kind, bodies) in [("secret", &stack.secrets), ("config", &stack.configs)] {
        for body in bodies {
            changes.push(file(context, kind, body).await?);
        }
    }
    for body in &stack.volumes {
        changes.push(volume(context, body).await?);
    }
    let mut known = networks;
    known.extend(predefined(context, stack).await?);
    let ids: BTreeMap<&str, &str> = known
        .iter()
        .map(|network| (text(network, "/Id"), text(network, "/Name")))
        .collect();
    for spec in &stack.services {
        let name = text(spec, "/Name");
        let known = services.iter().find(|s| s["Spec"]["Name"] == name);
        changes.push(match known {
            None => change("create", "service", name, ""),
            Some(service) => {
                let mut found = differences::of(&service["Spec"], spec, &ids);
                let (runs, named) = (running_image(service), text(spec, IMAGE));
                let mut new_image = None;
                if let Some(Some((pinned, _))) = digests.get(named)
                    && service["Spec"]["Labels"][IMAGE_LABEL] == named
                    && *pinned != runs
                    && !follows_image(spec)
                    && (always_resolves
                        || service["ImageDigest"].is_string()
                            && replaces_tasks(&service["Spec"], spec, &ids))
                {
                    found.push(format!("Image: {named} has a new digest"));
                    new_image = Some(pinned.clone());
                }
                let verb = if found.is_empty() { "keep" } else { "update" };
                Change {
                    new_image,
                    ..change(verb, "service", name, &found.join(", "))
                }
            }
        });
    }
    if prunes {
        for (kind, _, shown) in prune::unwanted(context, name, stack).await? {
            changes.push(change("remove", kind, &shown, ""));
        }
    }
    Ok(changes)
}

/// Whether an update makes new tasks, for which the daemon resolves the image's name again.
fn replaces_tasks(known: &Value, wanted: &Value, networks: &BTreeMap<&str, &str>) -> bool {
    let [known, wanted] = [known, wanted].map(|spec| {
        let mut part = serde_json::json!({"TaskTemplate": spec["TaskTemplate"], "EndpointSpec": spec["EndpointSpec"]});
        part["TaskTemplate"]["Placement"]["Constraints"] = Value::Null;
        part
    });
    !differences::of(&known, &wanted, networks).is_empty()
}

/// The swarm's objects for the networks `host`, `bridge` and `none`. They are in no list, but managers find
/// them by name.
async fn predefined(context: &Context, stack: &Stack) -> Result<Vec<Value>, CliError> {
    let wanted = |name: &&str| {
        let mut attachments = stack.services.iter().flat_map(|spec| {
            let list = spec.pointer("/TaskTemplate/Networks");
            list.and_then(Value::as_array).into_iter().flatten()
        });
        attachments.any(|attachment| attachment["Target"] == **name)
    };
    let mut found = Vec::new();
    for name in PREDEFINED.into_iter().filter(wanted) {
        let path = url(&format!("/networks/{name}"), &[("scope", "swarm")]);
        match context.client.get(&path).await {
            Ok(network) => found.push(network),
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(found)
}

async fn volume(context: &Context, body: &Value) -> Result<Change, CliError> {
    let name = text(body, "/Name");
    let path = format!("/volumes/{}", escape(name));
    match context.client.get(&path).await {
        Ok(known) if volumes::changed_spec(&known, body).is_some() => {
            Ok(change("update", "volume", name, ""))
        }
        Ok(_) => Ok(change("keep", "volume", name, "")),
        Err(error) if error.is_not_found() => Ok(change("create", "volume", name, "")),
        Err(error) => Err(error),
    }
}

async fn file(context: &Context, kind: &'static str, body: &Value) -> Result<Change, CliError> {
    let name = text(body, "/Name");
    let Some(known) = versions::newest(context, kind, name).await? else {
        return Ok(change("create", kind, name, ""));
    };
    if kind == "secret" {
        let why = "unless its content changed, which a dry run cannot detect";
        return Ok(change("keep", kind, name, why));
    }
    if known.object["Spec"]["Data"] == body["Data"] {
        return Ok(change("keep", kind, name, ""));
    }
    let why = format!("new version {}", known.number + 1);
    Ok(change("update", kind, name, &why))
}
