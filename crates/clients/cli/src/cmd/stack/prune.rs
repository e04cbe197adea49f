//! Removes objects that a stack no longer contains.

use std::time::{Duration, Instant};

use serde_json::Value;
use skep_objects::api::{network::Network, secret::Secret, service::Service};

use super::of_stack;
use super::remove::{list, sorted};
use super::services::Deployment;
use crate::cmd::mount_places::mount_places;
use crate::cmd::objects::text;
use crate::cmd::typed::decode;
use crate::cmd::versions;
use crate::compose::Stack;
use crate::context::Context;
use crate::error::{CliError, ErrorCause, cause_of};
use crate::json::elements;

/// How long tasks of removed services may hold on to a network.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause between two attempts. No event reports when the last task has released an object.
const POLL_PAUSE: Duration = Duration::from_millis(200);

/// Removes services that the file does not have. Called before others are created.
pub(super) async fn services(context: &Context, name: &str, stack: &Stack) -> Result<(), CliError> {
    for service in sorted(list(context, "/services", &of_stack(name)).await?) {
        let service: Service = decode(service)?;
        let (id, known) = (service.id, service.spec.name);
        if stack.services.iter().all(|spec| spec["Name"] != known) {
            context.report(&format!("Removing service {known}"));
            context.client.delete(&format!("/services/{id}")).await?;
        }
    }
    Ok(())
}

/// Names the data of the services that pruning removes, unless another service of the file mounts it.
pub(super) async fn warn_of_left_data(context: &Context, stack: &Stack, running: &[Value]) {
    let containers = stack
        .services
        .iter()
        .map(|spec| &spec["TaskTemplate"]["ContainerSpec"]);
    let mounted = Vec::from_iter(containers.flat_map(|container| elements(&container["Mounts"])));
    for service in running {
        let name = text(service, "/Spec/Name");
        if stack.services.iter().any(|spec| spec["Name"] == name) {
            continue;
        }
        for place in mount_places(context, service).await {
            if place.kind.is_data() && mounted.iter().all(|mount| mount["Source"] != place.source) {
                eprintln!(
                    "WARNING: removing {name} leaves {} behind, which is {}",
                    place.source,
                    place.describe()
                );
            }
        }
    }
}

/// Removes versions of secrets and configs that are no longer used.
pub(super) async fn superseded(
    context: &Context,
    deployment: &Deployment<'_>,
) -> Result<(), CliError> {
    for (kind, objects) in [
        ("secret", &deployment.secrets),
        ("config", &deployment.configs),
    ] {
        for (name, version) in objects {
            if version.number > 1 {
                versions::remove_superseded(context, kind, name).await?;
            }
        }
    }
    Ok(())
}

/// Removes secrets, configs and networks that the file does not have.
pub(super) async fn remove_unlisted(
    context: &Context,
    name: &str,
    stack: &Stack,
) -> Result<(), CliError> {
    for (kind, id, shown) in unwanted(context, name, stack).await? {
        context.report(&format!("Removing {kind} {shown}"));
        remove(context, kind, &id).await.map_err(|error| {
            CliError::new(format!(
                "failed to remove {kind} {shown}: {}",
                error.message
            ))
        })?;
    }
    Ok(())
}

/// The kind, id and name of the stack's secrets, configs and networks that the file does not have.
pub(super) async fn unwanted(
    context: &Context,
    name: &str,
    stack: &Stack,
) -> Result<Vec<(&'static str, String, String)>, CliError> {
    let filter = of_stack(name);
    let has = |bodies: &[Value], name: &str| bodies.iter().any(|body| body["Name"] == name);
    let mut all = Vec::new();
    for (kind, bodies) in [("secret", &stack.secrets), ("config", &stack.configs)] {
        for object in list(context, &format!("/{kind}s"), &filter).await? {
            if !has(bodies, versions::versionless_name(&object)) {
                // A config has a subset of the fields of a secret.
                let object: Secret = decode(object)?;
                all.push((kind, object.id, object.spec.name));
            }
        }
    }
    for network in list(context, "/networks", &filter).await? {
        let network: Network = decode(network)?;
        if !has(&stack.networks, &network.name) {
            all.push(("network", network.id, network.name));
        }
    }
    Ok(all)
}

/// A network stays in use until the last task of a removed service has ended.
pub(super) async fn remove(context: &Context, kind: &str, id: &str) -> Result<(), CliError> {
    let deadline = Instant::now() + REMOVAL_TIMEOUT;
    loop {
        match context.client.delete(&format!("/{kind}s/{id}")).await {
            Ok(_) => return Ok(()),
            Err(error) if error.is_not_found() => return Ok(()),
            Err(error)
                if kind == "network"
                    && cause_of(&error) == ErrorCause::InUse
                    && Instant::now() < deadline => {}
            Err(error) => return Err(error),
        }
        tokio::time::sleep(POLL_PAUSE).await;
    }
}
