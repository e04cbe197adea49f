//! Writes an `.rpm` with the crate `rpm`.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use rpm::{BuildConfig, CompressionWithLevel, Dependency, FileOptions, PackageBuilder};

use crate::about::{About, LICENCE, MAINTAINER};
use crate::archive::time;
use crate::content::{Content, Item};
use crate::program::Machine;
use crate::scripts::script_for;

/// Writes a package. Returns its path.
pub fn write(
    about: &About,
    machine: Machine,
    items: Vec<Item>,
    level: u32,
    folder: &Path,
) -> Result<PathBuf> {
    let machine = if about.has_program {
        machine.name()
    } else {
        "noarch"
    };
    let mut builder =
        PackageBuilder::new(about.name, &about.version, LICENCE, machine, about.summary);
    let time = u32::try_from(time()).context("SOURCE_DATE_EPOCH")?;
    let config = BuildConfig::v4().compression(CompressionWithLevel::Gzip(level));
    builder
        .using_config(config.source_date(time))
        .description(about.description)
        .packager(MAINTAINER);
    for item in items {
        add(&mut builder, item)?;
    }
    relate(&mut builder, about);
    if let Some(script) = script_for(about.name, "post")? {
        builder.post_install_script(script);
    }
    if let Some(script) = script_for(about.name, "preun")? {
        builder.pre_uninstall_script(script);
    }
    if let Some(script) = script_for(about.name, "postun")? {
        builder.post_uninstall_script(script);
    }
    let path = folder.join(format!("{}-{}-1.{machine}.rpm", about.name, about.version));
    builder.build()?.write_file(&path)?;
    Ok(path)
}

fn add(builder: &mut PackageBuilder, item: Item) -> Result<()> {
    let path = format!("/{}", item.path);
    let is_configuration = item.is_configuration();
    match item.content {
        Content::Folder => builder.with_dir_entry(FileOptions::dir(path).permissions(0o755))?,
        Content::Link(target) => builder.with_symlink(FileOptions::symlink(path, target))?,
        Content::Program(bytes) => {
            builder.with_file_contents(bytes, FileOptions::new(path).permissions(0o755))?
        }
        Content::File(bytes) => {
            let mut options = FileOptions::new(path.as_str()).permissions(0o644);
            if is_configuration {
                options = options.config().noreplace();
            } else if path.starts_with("/usr/share/licenses/") {
                options = options.license();
            } else if path.starts_with("/usr/share/doc/") || path.starts_with("/usr/share/man/") {
                options = options.doc();
            }
            builder.with_file_contents(bytes, options)?
        }
    };
    Ok(())
}

/// The dependencies of the package, and the packages that it replaces.
fn relate(builder: &mut PackageBuilder, about: &About) {
    if about.has_program {
        for name in ["ca-certificates", "git-core"] {
            builder.recommends(Dependency::any(name));
        }
        return;
    }
    builder.requires(Dependency::greater_eq("skep", about.version.as_str()));
    for (name, version) in &about.redhat_names {
        builder.provides(Dependency::eq(*name, version.as_str()));
        builder.conflicts(Dependency::any(*name));
    }
    builder.conflicts(Dependency::any("podman-docker"));
}
