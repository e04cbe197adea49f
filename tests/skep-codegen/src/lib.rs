//! Generates the Rust code of the `.proto` files, without a protoc.
//!
//! The code is committed, so that building skep needs no parser of these files. `cargo xtask proto`
//! writes it; a test of this crate compares what is committed.

mod buildkit;
mod csi;
mod messages;
mod methods;
mod services;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// The clients and servers that nothing uses: protobuf package, service, side. tonic can only omit a side for all
/// services at once.
const UNUSED_STUBS: [(&str, &str, &str); 4] = [
    ("docker.swarmkit.v1", "watch", "server"),
    ("grpc.health.v1", "health", "client"),
    ("moby.buildkit.v1.frontend", "llb_bridge", "client"),
    ("moby.filesync.v1", "file_send", "server"),
];

#[derive(Debug)]
pub struct GeneratedFile {
    /// Where it is committed, from the root of the repository.
    pub path: PathBuf,
    pub text: String,
}

/// Generates all files from the `.proto` files of the repository at `root`.
pub fn generate(root: &Path) -> Result<Vec<GeneratedFile>> {
    let mut files = messages::generate(root)?;
    files.extend(services::generate(root)?);
    files.extend(buildkit::generate(root)?);
    files.push(csi::generate(root)?);
    Ok(files)
}

/// The `.proto` files directly in `dir`, sorted.
fn proto_files(dir: &Path) -> Result<Vec<PathBuf>> {
    let entries = std::fs::read_dir(dir).with_context(|| format!("read {}", dir.display()))?;
    let mut files = Vec::new();
    for entry in entries {
        files.push(entry?.path());
    }
    files.sort();
    Ok(files)
}

/// Takes one file out of a folder that a generator wrote.
fn generated_file(dir: &Path, name: &str, path: &str) -> Result<GeneratedFile> {
    let source = dir.join(name);
    let mut text = std::fs::read_to_string(&source)
        .with_context(|| format!("read generated {}", source.display()))?;
    for (package, service, side) in UNUSED_STUBS {
        // The messages of a package may be generated apart from its stubs.
        if name.strip_suffix(".rs") == Some(package) && text.contains("tonic::") {
            text = without_stub(&text, service, side)
                .with_context(|| format!("find the {side} of {service} in {name}"))?;
        }
    }
    Ok(GeneratedFile {
        path: PathBuf::from(path),
        text: text.replace("#[async_trait]", "#[skep_async_trait::async_trait]"),
    })
}

/// Removes the module of a client or server. It ends at the first brace that is not indented.
fn without_stub(text: &str, service: &str, side: &str) -> Option<String> {
    let start = format!("/// Generated {side} implementations.\npub mod {service}_{side} {{\n");
    let (before, rest) = text.split_once(start.as_str())?;
    let (_, after) = rest.split_once("\n}\n")?;
    Some(format!("{before}{after}"))
}
