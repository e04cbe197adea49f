//! Writes a `.deb`: an `ar` archive with the format version, control files and data.

use std::fmt::Write as _;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use md5::{Digest, Md5};

use crate::about::{About, MAINTAINER};
use crate::archive::{Tree, time};
use crate::content::{Content, Item};
use crate::program::Machine;
use crate::scripts::script_for;

/// Writes a package. Returns its path.
pub fn write(
    about: &About,
    machine: Machine,
    items: &[Item],
    level: u32,
    folder: &Path,
) -> Result<PathBuf> {
    let machine = if about.has_program {
        machine.debian()
    } else {
        "all"
    };
    let name = format!("{}_{}_{machine}.deb", about.name, about.version);
    let path = folder.join(name);
    let control = control(about, machine, items, level)?;
    let mut data = Tree::new("./", level);
    data.add_all(items)?;
    let mut out = ar::Builder::new(File::create(&path).context("create the package")?);
    for (name, bytes) in [
        ("debian-binary", b"2.0\n".to_vec()),
        ("control.tar.gz", control),
        ("data.tar.gz", data.finish()?),
    ] {
        let mut header = ar::Header::new(name.into(), bytes.len() as u64);
        header.set_mode(0o100_644);
        header.set_mtime(time());
        out.append(&header, bytes.as_slice())?;
    }
    out.into_inner()?.flush()?;
    Ok(path)
}

/// The control files, which dpkg reads first.
fn control(about: &About, machine: &str, items: &[Item], level: u32) -> Result<Vec<u8>> {
    let mut files = vec![
        (
            "control".to_owned(),
            Content::File(fields(about, machine, items).into_bytes()),
        ),
        (
            "md5sums".to_owned(),
            Content::File(sums(items).into_bytes()),
        ),
    ];
    let configuration = items.iter().filter(|item| item.is_configuration());
    let conffiles: Vec<String> = configuration
        .map(|item| format!("/{}\n", item.path))
        .collect();
    if !conffiles.is_empty() {
        files.push((
            "conffiles".to_owned(),
            Content::File(conffiles.concat().into_bytes()),
        ));
    }
    for name in ["postinst", "prerm", "postrm"] {
        if let Some(script) = script_for(about.name, name)? {
            files.push((name.to_owned(), Content::Program(script.into_bytes())));
        }
    }
    if let Some(triggers) = script_for(about.name, "triggers")? {
        files.push(("triggers".to_owned(), Content::File(triggers.into_bytes())));
    }
    let mut tree = Tree::new("./", level);
    for (path, content) in files {
        tree.add(&Item { path, content })?;
    }
    tree.finish()
}

fn fields(about: &About, machine: &str, items: &[Item]) -> String {
    let mut text = format!(
        "Package: {}\nVersion: {}\nArchitecture: {machine}\nMaintainer: {MAINTAINER}\n\
         Installed-Size: {}\nSection: admin\nPriority: optional\n",
        about.name,
        about.version,
        kibibytes(items)
    );
    if about.has_program {
        text +=
            "Recommends: apparmor, ca-certificates, git, openssh-client\nSuggests: skep-docker\n";
    } else {
        let names: Vec<&str> = about.debian_names.iter().map(|(name, _)| *name).collect();
        let provided = about.debian_names.iter();
        let provided: Vec<_> = provided
            .map(|(name, v)| format!("{name} (= {v})"))
            .collect();
        let _ = write!(
            text,
            "Depends: skep (>= {})\nProvides: {}\nConflicts: {names}, podman-docker\n\
             Replaces: {names}, podman-docker\n",
            about.version,
            provided.join(", "),
            names = names.join(", ")
        );
    }
    let _ = writeln!(text, "Description: {}", about.summary);
    for line in about.description.lines() {
        let _ = writeln!(text, " {line}");
    }
    text
}

/// The size of the files on disk, as dpkg counts it.
fn kibibytes(items: &[Item]) -> usize {
    let sizes = items.iter().map(|item| match &item.content {
        Content::File(bytes) | Content::Program(bytes) => bytes.len().div_ceil(1024),
        Content::Link(_) | Content::Folder => 1,
    });
    sizes.sum()
}

fn sums(items: &[Item]) -> String {
    let mut text = String::new();
    for item in items {
        if let Content::File(bytes) | Content::Program(bytes) = &item.content {
            let sum = Md5::digest(bytes);
            for byte in sum {
                let _ = write!(text, "{byte:02x}");
            }
            let _ = writeln!(text, "  {}", item.path);
        }
    }
    text
}
