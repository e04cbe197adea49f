//! Small valid inputs, so that a changed input keeps most of its structure.

mod files;
mod images;
mod messages;
mod requests;

use serde_json::Value;

pub use files::{
    log_records, oci, plugin_files, plugin_logs, stacks, task_templates, templates, tokens, users,
};
pub use images::{
    archives, dockerfiles, ignores, layers, manifests, packets, patterns, references,
};
pub use messages::{bus_messages, dns, frames, messages, netlink, streams};
pub use requests::{
    containers, credentials, dashboard_requests, registry_requests, requests, services, swarms,
};

pub fn monitoring_values() -> Vec<Vec<u8>> {
    texts(&[
        "90%/10m",
        "500ms/3m",
        "14d",
        "5%",
        "2g",
        "manual",
        "(?i)time(d )?out|\\b5\\d\\d$",
    ])
}

/// The key of [`sops_files`].
pub const SOPS_KEY: &str = include_str!("sops/key.txt");

/// As `sops` 3.13 writes them.
pub fn sops_files() -> Vec<Vec<u8>> {
    texts(&[
        include_str!("sops/env.txt"),
        include_str!("sops/yaml.txt"),
        include_str!("sops/bin.txt"),
    ])
}

pub fn git_addresses() -> Vec<Vec<u8>> {
    texts(&[
        "https://git.example.com/shop.git#main:deploy\n../lib.git",
        "git@[::1]:shop#:a/b\nssh://git@host:22/a",
    ])
}

fn texts(list: &[&str]) -> Vec<Vec<u8>> {
    list.iter().map(|text| text.as_bytes().to_vec()).collect()
}

fn documents(list: &[Value]) -> Vec<Vec<u8>> {
    list.iter()
        .map(|value| value.to_string().into_bytes())
        .collect()
}
