//! The messages in `skep-objects`.

use std::path::Path;

use anyhow::Result;

use crate::{GeneratedFile, generated_file, proto_files};

/// Messages that hold what no log may show: they get a `Debug` by hand.
const WITHOUT_DEBUG: [&str; 5] = [
    ".docker.swarmkit.v1.SecretSpec",
    ".docker.swarmkit.v1.JoinTokens",
    ".docker.swarmkit.v1.RootCA",
    ".docker.swarmkit.v1.RootRotation",
    ".docker.swarmkit.v1.EncryptionKey",
];

/// Protobuf package, and the module of `skep-objects` that holds its messages.
const PACKAGES: [(&str, &str); 3] = [
    ("raftpb", "raftpb"),
    ("docker.swarmkit.v1", "swarmkit"),
    ("skep.v1", "skep_v1"),
];

/// Messages that many objects hold alike. `Shared` before the name is their second name, which is
/// `Shared<...>` in `skep-objects`.
const SHARED: [&str; 5] = ["Annotations", "Driver", "Endpoint", "Network", "TaskSpec"];

/// Messages of which a swarm holds many: `skep-objects/src/task/mod.rs` has them, smaller than they would
/// be here.
const WRITTEN_BY_HAND: [&str; 2] = ["Task", "TaskStatus"];

pub(crate) fn generate(root: &Path) -> Result<Vec<GeneratedFile>> {
    let proto = root.join("crates/base/objects/proto");
    let mut files = vec![proto.join("raftpb/raft.proto")];
    files.extend(proto_files(&proto.join("skep/v1"))?);
    files.extend(proto_files(&proto.join("docker/swarmkit/v1"))?);
    files.sort();
    let descriptors = protox::compile(&files, [&proto])?;
    let out = tempfile::tempdir()?;
    let mut generated = Vec::new();
    // One pass a package: to each pass the other packages are modules of the crate.
    for (package, module) in PACKAGES {
        let dir = out.path().join(module);
        std::fs::create_dir(&dir)?;
        let mut config = prost_build::Config::new();
        config
            .out_dir(&dir)
            .btree_map(["."])
            .skip_debug(WITHOUT_DEBUG)
            .bytes([".raftpb.Entry.Data", ".raftpb.Snapshot.data"]);
        for name in WRITTEN_BY_HAND {
            config.extern_path(
                format!(".docker.swarmkit.v1.{name}"),
                format!("crate::swarmkit::{name}"),
            );
        }
        for name in SHARED {
            config.extern_path(
                format!(".docker.swarmkit.v1.Shared{name}"),
                format!("crate::Shared<crate::swarmkit::{name}>"),
            );
        }
        for (other, module) in PACKAGES.iter().filter(|(other, _)| *other != package) {
            config.extern_path(format!(".{other}"), format!("crate::{module}"));
        }
        config.compile_fds(descriptors.clone())?;
        let path = format!("crates/base/objects/src/generated/{module}.rs");
        generated.push(generated_file(&dir, &format!("{package}.rs"), &path)?);
    }
    Ok(generated)
}
