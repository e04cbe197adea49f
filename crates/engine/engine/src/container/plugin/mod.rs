//! Runs the programs of plugins: containers that no list shows, and whose root is a directory of the host.
//!
//! Like every container, such a program outlives the daemon; the next daemon finds it by its bundle,
//! `<exec root>/plugin-programs/<id>`.

mod bundle;
mod run;

use std::path::PathBuf;
use std::sync::Arc;

use serde_json::Value;
use skep_objects::api::container::HostConfig;

use super::bundle::Bundles;

pub(crate) use run::PluginRun;

/// Starts the programs of plugins, finds them again and ends them.
#[derive(Debug)]
pub(crate) struct PluginPrograms {
    pub bundles: Arc<Bundles>,
}

/// A plugin's program and what it runs in.
#[derive(Debug, Clone)]
pub(crate) struct PluginProgram {
    /// The plugin's id, which its container has too.
    pub id: String,
    /// The root file system. The program writes to it.
    pub root: PathBuf,
    /// The program and its arguments.
    pub args: Vec<String>,
    /// `NAME=value` each.
    pub env: Vec<String>,
    pub working_dir: String,
    /// Its rights, and the namespaces that it shares with the host.
    pub host_config: HostConfig,
    /// In the OCI configuration's form, in the order in which they are made.
    pub mounts: Vec<Value>,
    /// The host sees what the program mounts in mounts that are shared.
    pub is_propagating: bool,
}
