//! Steps of image builds: unlisted containers without a record. Only the directory with their
//! changes is kept.

mod bundle;
mod run;

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use skep_objects::api::container::{Config, HostConfig, MountPoint};
use skep_objects::api::network::EndpointSettings;

use super::bundle::Bundles;
use super::networking::Networking;
use crate::background::Background;
use crate::config::{EngineConfig, OWN_RUNTIME};
use crate::container::spec::defaults;
use crate::interface::{InMemoryFile, StreamKind};
use crate::record::{MountRecord, Record};

/// Runs steps of builds.
#[derive(Debug)]
pub(crate) struct Steps {
    pub bundles: Arc<Bundles>,
    pub networking: Arc<Networking>,
    pub background: Arc<Background>,
}

/// A program and what it runs in.
pub struct Step {
    /// Layers of its root, topmost first. They have places for all mounts, for `/etc/hosts` and
    /// `/etc/resolv.conf` too.
    pub lower: Vec<PathBuf>,
    /// An empty directory, which takes what is written.
    pub upper: PathBuf,
    /// A directory of the builder's on the same file system, for as long as the step runs.
    pub scratch: PathBuf,
    /// The program and its arguments.
    pub args: Vec<String>,
    /// `NAME=value` each.
    pub env: Vec<String>,
    /// Additional variables, which are never written to disk.
    pub secret_env: Vec<String>,
    pub working_dir: String,
    /// `user[:group]` by name or number.
    pub user: String,
    pub hostname: String,
    /// Network, limits, extra hosts, rights.
    pub host_config: HostConfig,
    pub mounts: Vec<StepMount>,
    /// Secrets, which are never written to disk.
    pub files: Vec<InMemoryFile>,
    /// Dropped once nothing of the container is left.
    pub held: Box<dyn Any + Send>,
}

impl fmt::Debug for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Step")
            .field("args", &self.args)
            .finish_non_exhaustive()
    }
}

/// Something that a step sees beside its root.
#[derive(Debug, Clone)]
pub struct StepMount {
    pub target: String,
    pub source: StepSource,
}

#[derive(Debug, Clone)]
pub enum StepSource {
    /// A file or directory of the host.
    Path {
        path: PathBuf,
        /// Whether the step may write to it.
        is_writable: bool,
    },
    /// A directory merged from several layers.
    Layers {
        /// Topmost first.
        lower: Vec<PathBuf>,
        /// An upper and a work directory, for a step that may write. What it writes is lost.
        writes: Option<[PathBuf; 2]>,
    },
    /// Memory, with a limit if it is not 0.
    Memory {
        /// The limit.
        most_bytes: u64,
    },
}

/// Takes the output of a step.
pub type StepOutput = Box<dyn FnMut(StreamKind, Vec<u8>) + Send>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StepEnd {
    /// The program's exit code.
    pub code: i32,
    /// Whether the kernel killed it for want of memory.
    pub is_out_of_memory: bool,
}

impl Step {
    /// The step as the container that it is.
    fn record(&self, id: String, config: &EngineConfig) -> Record {
        let mut host_config = self.host_config.clone();
        "private".clone_into(&mut host_config.ipc_mode);
        // What it writes is an image's, which has the host's ids.
        "host".clone_into(&mut host_config.userns_mode);
        // Its root is in directories that only our own runtime knows how to mount.
        OWN_RUNTIME[0].clone_into(&mut host_config.runtime);
        defaults::fill(&mut host_config, config);
        let network = host_config.network_mode.clone();
        let mut args = self.args.iter().cloned();
        Record {
            name: format!("build-{}", skep_objects::ids::short_id(&id)),
            id,
            config: Config {
                hostname: self.hostname.clone(),
                user: self.user.clone(),
                env: Some([&self.env[..], &self.secret_env].concat()),
                working_dir: self.working_dir.clone(),
                ..Config::default()
            },
            host_config,
            endpoints: BTreeMap::from([(network, EndpointSettings::default())]),
            path: args.next().unwrap_or_default(),
            args: args.collect(),
            mounts: self.mounts.iter().map(StepMount::record).collect(),
            ..Record::default()
        }
    }
}

impl StepMount {
    fn record(&self) -> MountRecord {
        let point = |kind: &str, rw| MountPoint {
            kind: kind.to_owned(),
            destination: self.target.clone(),
            rw,
            ..MountPoint::default()
        };
        match &self.source {
            StepSource::Path { path, is_writable } => MountRecord {
                point: point("bind", *is_writable),
                source: path.clone(),
                ..MountRecord::default()
            },
            StepSource::Layers { lower, writes } => MountRecord {
                point: point("image", writes.is_some()),
                lower: lower.clone(),
                options: writes.iter().flat_map(overlay_options).collect(),
                ..MountRecord::default()
            },
            StepSource::Memory { most_bytes } => {
                let mut options = vec!["nosuid".to_owned(), "nodev".to_owned()];
                if *most_bytes > 0 {
                    options.push(format!("size={most_bytes}"));
                }
                MountRecord {
                    point: point("tmpfs", true),
                    options,
                    ..MountRecord::default()
                }
            }
        }
    }
}

fn overlay_options([upper, work]: &[PathBuf; 2]) -> [String; 2] {
    [
        format!("upperdir={}", upper.display()),
        format!("workdir={}", work.display()),
    ]
}
