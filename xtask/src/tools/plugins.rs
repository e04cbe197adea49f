//! Unpacks buildx and Compose 2, which Debian 12 lacks, from the packages of a later release.

use anyhow::{Context, Result};

use super::path;
use crate::debian;

const PACKAGES: [&str; 2] = ["docker-buildx", "docker-compose"];
const PLUGIN_DIR: &str = "usr/libexec/docker/cli-plugins";

pub fn install(release: &str, folder: &str) -> Result<()> {
    let plugins = path("docker-plugins").join(folder);
    let unpacked = path("unpacked");
    debian::unpack(release, &PACKAGES, &unpacked)?;
    std::fs::create_dir_all(&plugins)?;
    for name in PACKAGES {
        let from = unpacked.join(PLUGIN_DIR).join(name);
        std::fs::copy(&from, plugins.join(name))
            .with_context(|| format!("{name} has no {}", from.display()))?;
    }
    Ok(std::fs::remove_dir_all(&unpacked)?)
}
