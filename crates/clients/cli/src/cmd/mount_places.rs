//! Asks a manager for the kinds of a service's mounts.

use serde_json::Value;
use skep_objects::local_data::MountPlace;

use super::objects::text;
use crate::context::Context;

/// Empty under the name `docker`, whose output stays Docker's, and for a daemon that does not classify mounts.
pub(super) async fn mount_places(context: &Context, service: &Value) -> Vec<MountPlace> {
    let mounts = &service["Spec"]["TaskTemplate"]["ContainerSpec"]["Mounts"];
    if !crate::program::is_skep() || mounts.as_array().is_none_or(Vec::is_empty) {
        return Vec::new();
    }
    let path = format!("/services/{}/mounts", text(service, "/ID"));
    let answer = context.client.get(&path).await.ok();
    answer
        .and_then(|places| serde_json::from_value(places).ok())
        .unwrap_or_default()
}
