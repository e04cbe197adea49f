//! Names of objects.

use skep_objects::swarmkit::Annotations;

use super::{Validation, refuse};

const MAX_SERVICE_NAME_CHARS: usize = 63;
const MAX_OBJECT_NAME_CHARS: usize = 64;

/// Checks the name of a service, network, volume or extension. It becomes a DNS name.
pub fn validate_service_name(annotations: Option<&Annotations>) -> Validation {
    let name = annotations.map_or("", |annotations| &annotations.name);
    if name.is_empty() {
        return refuse("meta: name must be provided");
    }
    if !is_dns_name(name) {
        return refuse("name must be valid as a DNS name component");
    }
    if name.len() > MAX_SERVICE_NAME_CHARS {
        return refuse("name must be 63 characters or fewer");
    }
    Ok(())
}

/// Checks the name of a secret or config.
pub fn validate_object_name(annotations: Option<&Annotations>) -> Validation {
    let name = annotations.map_or("", |annotations| &annotations.name);
    if name.is_empty() {
        return refuse("name must be provided");
    }
    let inner = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if name.len() > MAX_OBJECT_NAME_CHARS || !alphanumeric_ends(name) || !name.bytes().all(inner) {
        return refuse(
            "invalid name, only 64 [a-zA-Z0-9-_.] characters allowed, and the start and end \
             character must be [a-zA-Z0-9]",
        );
    }
    Ok(())
}

/// Whether the name matches `[a-zA-Z0-9](?:[-_]*[A-Za-z0-9]+)*`.
fn is_dns_name(name: &str) -> bool {
    let inner = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    alphanumeric_ends(name) && name.bytes().all(inner)
}

fn alphanumeric_ends(name: &str) -> bool {
    let ends = (name.bytes().next(), name.bytes().last());
    matches!(ends, (Some(first), Some(last))
        if first.is_ascii_alphanumeric() && last.is_ascii_alphanumeric())
}
