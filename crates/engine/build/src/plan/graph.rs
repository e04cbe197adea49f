//! Steps and what they build upon.

use std::collections::BTreeSet;

use serde::Serialize;
use skep_dockerfile::{CacheSharing, LineRange};

use super::repository::Repository;

/// The number of a node in its graph.
pub type NodeId = usize;

/// Steps; each comes after those that it needs.
#[derive(Debug, Clone, Default)]
pub struct Graph {
    pub nodes: Vec<Node>,
}

#[derive(Debug, Clone)]
pub struct Node {
    /// As users see it: `[build 2/4] RUN make`.
    pub name: String,
    pub operation: Operation,
    /// What it needs: first what it builds upon.
    pub inputs: Vec<NodeId>,
    /// Its lines in the Dockerfile, if it has any.
    pub lines: LineRange,
    /// It is done whatever the cache has.
    pub is_uncached: bool,
}

/// What a step does. Its serialised form is part of the cache's key: what has `#[serde(skip)]` is not in the key, and
/// any other new field makes every cache cold once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub enum Operation {
    Scratch,
    /// The tree of a base image, by its id.
    Image(String),
    /// A folder of the client's.
    Folder(String),
    Git(Repository),
    /// One file from a web server.
    Download {
        address: String,
        name: String,
        /// The digest that it must have; may be empty.
        checksum: String,
    },
    Run(Box<RunStep>),
    /// Files.
    Copy(Box<CopyStep>),
    /// A directory, if it is not there.
    Directory {
        /// Absolute.
        path: String,
        /// Who gets it; may be empty.
        user: String,
    },
}

/// See [`Operation::Run`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct RunStep {
    /// The program and its arguments.
    pub args: Vec<String>,
    /// `NAME=value` each.
    pub env: Vec<String>,
    pub working_dir: String,
    pub user: String,
    /// `default`, `none` or `host`.
    pub network: &'static str,
    /// With all rights.
    pub is_insecure: bool,
    /// What it sees beside its root.
    pub mounts: Vec<(String, MountStep)>,
}

/// One mount of a step. Inputs are counted as in [`Node::inputs`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub enum MountStep {
    Bind {
        input: usize,
        source: String,
        is_writable: bool,
    },
    Cache {
        id: String,
        input: Option<usize>,
        source: String,
        #[serde(skip)]
        sharing: CacheSharing,
        is_read_only: bool,
        access: Option<[u32; 3]>,
    },
    Tmpfs {
        #[serde(rename = "most_bytes")]
        max_bytes: u64,
    },
    Secret {
        id: String,
        variable: String,
        is_required: bool,
        access: [u32; 3],
    },
    Ssh {
        id: String,
        is_required: bool,
        access: [u32; 3],
    },
    /// A script that is inlined in the Dockerfile.
    Script(String),
}

/// See [`Operation::Copy`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct CopyStep {
    pub sources: Vec<SourceFiles>,
    /// Files whose content is inlined in the Dockerfile.
    pub texts: Vec<CopyText>,
    /// Where to; absolute. With a slash at its end it is a directory.
    pub target: String,
    /// Owner and group, by name or number; may be empty.
    pub chown: String,
    /// Octal, or as `chmod` has them; may be empty.
    pub chmod: String,
    /// The layer does not depend on those below.
    pub is_link: bool,
}

/// Files of one input. The cache goes by their content, not by the path to them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct SourceFiles {
    /// Which, as in [`Node::inputs`].
    #[serde(skip)]
    pub input: usize,
    /// A path or a pattern.
    #[serde(skip)]
    pub path: String,
    /// The directories above come along.
    pub has_parents: bool,
    /// Patterns of what is left out.
    #[serde(skip)]
    pub excludes: Vec<String>,
    /// Archives are unpacked.
    pub unpacks: bool,
    /// The directory is meant, not only its content: where nothing is, it comes with its mode.
    pub is_whole: bool,
}

/// A file that is inlined in the Dockerfile.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct CopyText {
    pub name: String,
    pub text: String,
}

impl Operation {
    /// What sort of step it is, for the log.
    #[must_use]
    pub fn phase(&self) -> &'static str {
        match self {
            Self::Scratch => "scratch",
            Self::Image(_) => "base image",
            Self::Folder(_) => "context",
            Self::Git(_) => "repository",
            Self::Download { .. } => "download",
            Self::Run(_) => "run",
            Self::Copy(_) => "copy",
            Self::Directory { .. } => "working directory",
        }
    }
}

impl Graph {
    /// Adds a step, unless the same is there: platforms have many in common.
    pub fn add(&mut self, node: Node) -> NodeId {
        let is_same = |other: &Node| {
            other.operation == node.operation
                && other.inputs == node.inputs
                && other.is_uncached == node.is_uncached
        };
        match self.nodes.iter().position(is_same) {
            Some(known) => known,
            None => {
                self.nodes.push(node);
                self.nodes.len() - 1
            }
        }
    }

    /// Paths that are used of a folder of the client's; none means all.
    #[must_use]
    pub fn paths_of(&self, folder: NodeId) -> Vec<String> {
        let mut paths = BTreeSet::new();
        for node in &self.nodes {
            let inputs = node.inputs.iter().enumerate();
            for (number, _) in inputs.filter(|(_, input)| **input == folder) {
                let used: Vec<&str> = match &node.operation {
                    Operation::Copy(copy) => {
                        let ours = copy.sources.iter().filter(|source| source.input == number);
                        ours.map(|source| source.path.as_str()).collect()
                    }
                    Operation::Run(run) => {
                        let ours = run.mounts.iter().filter_map(|(_, mount)| match mount {
                            MountStep::Bind { input, source, .. } if *input == number => {
                                Some(source.as_str())
                            }
                            MountStep::Cache {
                                input: Some(input),
                                source,
                                ..
                            } if *input == number => Some(source.as_str()),
                            _ => None,
                        });
                        ours.collect()
                    }
                    _ => vec![""],
                };
                for path in used {
                    let path = path.replace("/./", "/");
                    let path = path.trim_start_matches("./").trim_matches('/');
                    if matches!(path, "" | ".") || path.starts_with("..") {
                        return Vec::new();
                    }
                    paths.insert(path.to_owned());
                }
            }
        }
        paths.into_iter().collect()
    }
}
