//! The clients and servers in `skep-rpc`, of services whose messages are in `skep-objects`, and of its
//! own, which have none.

use std::path::Path;

use anyhow::Result;

use crate::stubs::Stubs;
use crate::{GeneratedFile, generated_file, proto_files};

/// Protobuf package, and the module of `skep-rpc` that holds its services.
const PACKAGES: [(&str, &str); 2] = [("docker.swarmkit.v1", "swarmkit"), ("skep.v1", "skep_v1")];

pub(crate) fn generate(root: &Path) -> Result<Vec<GeneratedFile>> {
    let messages = root.join("crates/base/objects/proto");
    let own = root.join("crates/swarm/rpc/proto");
    let mut files = proto_files(&messages.join("skep/v1"))?;
    files.extend(proto_files(&messages.join("docker/swarmkit/v1"))?);
    files.extend(proto_files(&own.join("skep/v1"))?);
    files.sort();
    let descriptors = protox::compile(&files, [&messages, &own])?;
    let out = tempfile::tempdir()?;
    std::fs::write(
        out.path().join("methods.rs"),
        crate::methods::table(&descriptors)?,
    )?;
    let methods = generated_file(
        out.path(),
        "methods.rs",
        "crates/swarm/rpc/src/generated/methods.rs",
    );
    prost_build::Config::new()
        .service_generator(Box::new(Stubs))
        .out_dir(out.path())
        .extern_path(".docker.swarmkit.v1", "::skep_objects::swarmkit")
        .extern_path(".raftpb", "::skep_objects::raftpb")
        .extern_path(".skep.v1", "::skep_objects::skep_v1")
        .compile_fds(descriptors)?;
    PACKAGES
        .iter()
        .map(|(package, module)| {
            let path = format!("crates/swarm/rpc/src/generated/{module}.rs");
            generated_file(out.path(), &format!("{package}.rs"), &path)
        })
        .chain([methods])
        .collect()
}
