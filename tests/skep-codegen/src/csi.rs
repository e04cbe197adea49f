//! The messages of the Container Storage Interface, in `skep-csi`.

use std::path::Path;

use anyhow::Result;

use crate::{GeneratedFile, generated_file, proto_files};

const PACKAGE: &str = "csi.v1";

pub(crate) fn generate(root: &Path) -> Result<GeneratedFile> {
    let proto = root.join("crates/base/csi/proto");
    let descriptors = protox::compile(proto_files(&proto)?, [&proto])?;
    // These get a handwritten `Debug` that omits the secrets.
    let with_secrets: Vec<String> = descriptors
        .file
        .iter()
        .flat_map(|file| &file.message_type)
        .filter(|message| message.field.iter().any(|field| field.name() == "secrets"))
        .map(|message| format!(".{PACKAGE}.{}", message.name()))
        .collect();
    let out = tempfile::tempdir()?;
    prost_build::Config::new()
        .out_dir(out.path())
        .btree_map(["."])
        .skip_debug(with_secrets)
        .compile_fds(descriptors)?;
    let path = "crates/base/csi/src/generated/csi.rs";
    generated_file(out.path(), &format!("{PACKAGE}.rs"), path)
}
