//! Messages, clients and servers of BuildKit's protocol, in `skep-buildkit`.

use std::path::Path;

use anyhow::Result;

use crate::stubs::Stubs;
use crate::{GeneratedFile, generated_file, proto_files};

/// Protobuf package, and the file that has its code.
const PACKAGES: [(&str, &str); 12] = [
    ("moby.buildkit.v1", "control"),
    ("moby.buildkit.v1.types", "worker"),
    ("moby.buildkit.v1.frontend", "gateway"),
    ("moby.buildkit.v1.apicaps", "caps"),
    ("moby.buildkit.secrets.v1", "secrets"),
    ("moby.filesync.v1", "session"),
    ("moby.sshforward.v1", "ssh"),
    ("moby.upload.v1", "upload"),
    ("fsutil.types", "files"),
    ("grpc.health.v1", "health"),
    ("google.rpc", "status"),
    ("pb", "ops"),
];

/// Messages that hold what no log may show.
const WITHOUT_DEBUG: [&str; 2] = [
    ".moby.buildkit.secrets.v1.GetSecretResponse",
    ".moby.filesync.v1.CredentialsResponse",
];

pub(crate) fn generate(root: &Path) -> Result<Vec<GeneratedFile>> {
    let proto = root.join("crates/base/buildkit/proto");
    let descriptors = protox::compile(proto_files(&proto)?, [&proto])?;
    let out = tempfile::tempdir()?;
    prost_build::Config::new()
        .service_generator(Box::new(Stubs))
        .out_dir(out.path())
        .btree_map(["."])
        .bytes([".fsutil.types.Packet.data"])
        .skip_debug(WITHOUT_DEBUG)
        .compile_fds(descriptors)?;
    PACKAGES
        .iter()
        .map(|(package, file)| {
            let path = format!("crates/base/buildkit/src/generated/{file}.rs");
            generated_file(out.path(), &format!("{package}.rs"), &path)
        })
        .collect()
}
