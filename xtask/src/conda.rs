//! Programs that Debian lacks, from conda-forge, in `target/conda`: an S3 server, Traefik, rclone and Compose 5.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::{packages, run};

/// A program, and the package that brings it.
const NEEDED: [(&str, &str); 5] = [
    ("docker-compose", "docker-compose=5.5"),
    ("rclone", "rclone=1.73"),
    ("minio", "minio-server"),
    ("traefik", "traefik=3.7"),
    ("caddy", "caddy=2.11"),
];

pub fn install() -> Result<()> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/conda");
    if NEEDED
        .iter()
        .all(|(program, _)| directory.join("bin").join(program).exists())
    {
        return Ok(());
    }
    ensure!(
        packages::is_installed("micromamba"),
        "the tests need MinIO, Traefik, rclone and Compose 5: install micromamba, which fetches them from conda-forge, \
         or put the programs into target/conda/bin"
    );
    eprintln!("xtask: installing programs from conda-forge");
    run(Command::new("micromamba")
        .args([
            "create",
            "--yes",
            "--quiet",
            "--channel",
            "conda-forge",
            "--prefix",
        ])
        .arg(directory)
        .args(NEEDED.map(|(_, package)| package)))
}
