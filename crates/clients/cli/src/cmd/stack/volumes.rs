//! Cluster volumes of a stack. Others are made by the nodes that mount them. None is removed with the stack.

use serde_json::{Value, json};
use skep_client::escape;

use crate::cmd::objects::text;
use crate::cmd::versioned::Update;
use crate::compose::Stack;
use crate::context::Context;
use crate::error::CliError;

/// Creates those that are not there, and brings size and availability of the others to what the file says.
pub(super) async fn deploy(context: &Context, stack: &Stack) -> Result<(), CliError> {
    for body in &stack.volumes {
        let name = text(body, "/Name");
        let path = format!("/volumes/{}", escape(name));
        let failed = |error: CliError| {
            CliError::new(format!("failed to deploy volume {name}: {}", error.message))
        };
        match context.client.get(&path).await {
            Ok(known) => update(context, &path, &known, body).await.map_err(failed)?,
            Err(error) if error.is_not_found() => {
                context.report(&format!("Creating volume {name}"));
                let created = context.client.post("/volumes/create", body).await;
                created.map_err(failed)?;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// What the file wants to be different about a volume that is there; nothing if it is as wanted.
pub(super) fn changed_spec(known: &Value, body: &Value) -> Option<Value> {
    let stored = &known["ClusterVolume"]["Spec"];
    let mut spec = stored.clone();
    for place in [
        "/Availability",
        "/CapacityRange/RequiredBytes",
        "/CapacityRange/LimitBytes",
    ] {
        let Some(wanted) = body["ClusterVolumeSpec"].pointer(place) else {
            continue;
        };
        if spec["CapacityRange"].is_null() && place.starts_with("/CapacityRange") {
            spec["CapacityRange"] = json!({"RequiredBytes": 0, "LimitBytes": 0});
        }
        if let Some(value) = spec.pointer_mut(place) {
            *value = wanted.clone();
        }
    }
    (spec != *stored).then_some(spec)
}

async fn update(
    context: &Context,
    path: &str,
    known: &Value,
    body: &Value,
) -> Result<(), CliError> {
    if !known["ClusterVolume"].is_object() {
        return Err(CliError::new("a local volume with the same name exists"));
    }
    let Some(spec) = changed_spec(known, body) else {
        return Ok(());
    };
    context.report(&format!("Updating volume {}", text(known, "/Name")));
    let body = json!({"Spec": spec});
    Update::of(path, known).send(context, &body).await.map(drop)
}
