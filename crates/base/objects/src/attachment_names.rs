//! The names of a container outside services on a network of the swarm.
//!
//! A dockerd that leads drops the aliases of an attachment, and stores its container ID without reading it. So a node appends the
//! names to that ID, separated by spaces, unless it knows that a skep leads.

use crate::swarmkit::{NetworkAttachment, NetworkAttachmentSpec};

#[must_use]
pub fn append(container_id: &str, names: &[String]) -> String {
    format!("{container_id} {}", names.join(" "))
}

/// Without the names.
#[must_use]
pub fn container_id(text: &str) -> &str {
    text.split(' ').next().unwrap_or_default()
}

/// The container's own name first. Empty for a container on a dockerd node.
#[must_use]
pub fn of(spec: &NetworkAttachmentSpec, attachment: &NetworkAttachment) -> Vec<String> {
    if !attachment.aliases.is_empty() {
        return attachment.aliases.clone();
    }
    let appended = spec.container_id.split_whitespace().skip(1);
    appended.map(str::to_owned).collect()
}
