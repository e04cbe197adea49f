//! The commands: one file per noun, one function per verb.

mod all_nodes;
mod backup;
mod build;
mod certificate;
mod checkpoint;
mod completion;
mod container;
pub(crate) mod context;
mod doctor;
mod image;
mod label_warnings;
mod listing;
mod login;
mod manager_support;
mod mount_places;
mod network;
mod node;
mod objects;
mod origin;
mod plugins;
mod prune;
mod releases;
mod repository;
mod rollout;
mod search;
mod secret;
mod servers;
mod service;
mod service_access;
pub(crate) mod stack;
mod stop_signal;
mod swarm;
mod system;
mod typed;
mod upgrade;
mod versioned;
pub(crate) mod versions;
mod volume;

use std::sync::OnceLock;

use crate::grammar::Command;

/// Groups of commands, with the text that help has for them.
pub(crate) const GROUPS: &[(&str, &str)] = &[
    ("builder", "Clean up the build cache"),
    ("certificate", "Manage the reverse proxy's certificates"),
    ("checkpoint", "Save the state of running containers"),
    ("completion", "Print the tab completion script for a shell"),
    ("config", "Store configuration files for services"),
    ("container", "Run and examine containers"),
    ("context", "Switch between daemons"),
    ("debug", "Troubleshoot the daemon"),
    ("image", "Build, transfer and delete images"),
    ("network", "Connect containers to each other"),
    ("node", "Examine and change the swarm's nodes"),
    ("plugin", "Extend the daemon with plugins"),
    ("secret", "Store passwords and keys for services"),
    ("service", "Run and update services on the swarm"),
    ("stack", "Deploy groups of services from stack files"),
    ("swarm", "Start, join and maintain a swarm"),
    ("system", "Examine the daemon, and free disk space"),
    ("volume", "Store and back up persistent data"),
];

/// Commands that other crates have added.
static MORE: OnceLock<&'static [&'static [Command]]> = OnceLock::new();

pub(crate) fn add(more: &'static [&'static [Command]]) {
    // It is called once in a process.
    let _ = MORE.set(more);
}

pub(crate) fn commands() -> Vec<Command> {
    let more = MORE.get().copied().unwrap_or_default().concat();
    [
        more.as_slice(),
        backup::COMMANDS,
        build::COMMANDS,
        certificate::COMMANDS,
        checkpoint::COMMANDS,
        completion::COMMANDS,
        container::COMMANDS,
        context::COMMANDS,
        doctor::COMMANDS,
        image::COMMANDS,
        login::COMMANDS,
        network::COMMANDS,
        node::COMMANDS,
        plugins::COMMANDS,
        search::COMMANDS,
        secret::COMMANDS,
        service::COMMANDS,
        service_access::COMMANDS,
        servers::COMMANDS,
        upgrade::COMMANDS,
        stack::COMMANDS,
        swarm::COMMANDS,
        system::COMMANDS,
        volume::BACKUP_COMMANDS,
        volume::COMMANDS,
    ]
    .concat()
}

/// Whether help leaves a command out.
pub(crate) fn hidden(path: &str) -> bool {
    matches!(path, "system dial-stdio" | "completion")
}
