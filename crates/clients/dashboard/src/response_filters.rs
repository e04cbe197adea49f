//! What must be removed from a response of the engine before a user gets it.

use serde_json::Value;
use skep_objects::api::role::Role;

use crate::users::is_own;
use crate::{info, viewer_secrets};

pub(crate) fn response_filters(route: &str, role: Role) -> Vec<fn(&mut Value)> {
    let general: Option<fn(&mut Value)> = match route {
        "GET configs" => Some(remove_own_configs),
        "GET info" if role < Role::Admin => Some(info::remove_credentials),
        _ => None,
    };
    let for_viewers = viewer_secrets::filter(route).filter(|_| role < Role::Operator);
    general.into_iter().chain(for_viewers).collect()
}

/// A dockerd, or an older skep, lists the dashboard's users among its configs.
fn remove_own_configs(configs: &mut Value) {
    if let Some(all) = configs.as_array_mut() {
        all.retain(|config| !is_own(config));
    }
}
