//! The names of records, which serve as their index, and of data in messages.

use std::fmt::Write as _;

use sha2::{Digest as _, Sha256};
use skep_objects::local_data::GROUP_PREFIX;
use skep_objects::swarmkit::node_status::State;
use skep_store::View;
use skep_store::records::UnreadableRecord;

use crate::volumes::replicated::{host, state};

pub type Read<T> = Result<T, UnreadableRecord>;

/// How the names of one kind of records about a source begin. Those names ignore case, unlike volumes and paths.
pub(super) fn prefix(kind: &str, source: &str) -> String {
    let mut name = format!("{kind}/");
    for byte in &Sha256::digest(source)[..16] {
        let _ = write!(name, "{byte:02x}");
    }
    name + "/"
}

/// A source is the name of a volume, or an absolute path.
#[must_use]
pub fn is_path(source: &str) -> bool {
    source.starts_with('/')
}

/// Whether the source has no files, and only keeps the services that list it on one node.
#[must_use]
pub fn is_group(source: &str) -> bool {
    source.starts_with(GROUP_PREFIX)
}

/// `volume data`, `directory /srv/data` or `group shop_vpn`.
#[must_use]
pub fn describe(source: &str) -> String {
    match source.strip_prefix(GROUP_PREFIX) {
        Some(group) => format!("group {group}"),
        None if is_path(source) => format!("directory {source}"),
        None => format!("volume {source}"),
    }
}

/// The node's id if it was removed.
#[must_use]
pub fn hostname<'a>(view: &'a View, node: &'a str) -> &'a str {
    view.node(node).map_or(node, |it| host(it))
}

/// What a command has to call the node: its host name, or its id if another node has that name too.
#[must_use]
pub fn argument_for<'a>(view: &'a View, node: &'a str) -> &'a str {
    let name = hostname(view, node);
    let is_ambiguous = view
        .nodes()
        .any(|other| other.id != node && host(other) == name);
    if is_ambiguous { node } else { name }
}

/// What a message calls a node that had this host name when it was recorded. Its successor usually has the same name.
#[must_use]
pub fn recorded_host(view: &View, node: &str, recorded: &str) -> String {
    let current = view.node(node);
    let name = current.map_or(recorded, |own| host(own));
    let is_gone = current.is_none_or(|own| state(own) == State::Down);
    let has_namesake = || {
        view.nodes()
            .any(|other| other.id != node && host(other) == name)
    };
    if !is_gone || !has_namesake() {
        name.to_owned()
    } else if current.is_some() {
        format!("{name} ({node})")
    } else {
        format!("the former {name}")
    }
}
