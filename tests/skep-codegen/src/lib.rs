//! Generates the Rust code of the `.proto` files, without a protoc.
//!
//! The code is committed, so that building skep needs no parser of these files. `cargo xtask proto`
//! writes it; a test of this crate compares what is committed.

mod buildkit;
mod csi;
mod messages;
mod methods;
mod services;
mod stubs;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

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
    let text = std::fs::read_to_string(&source)
        .with_context(|| format!("read generated {}", source.display()))?;
    Ok(GeneratedFile {
        path: PathBuf::from(path),
        text,
    })
}
