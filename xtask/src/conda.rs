//! Programs that Debian lacks, from conda-forge, in `target/conda`: an S3 server and Traefik.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::{packages, run};

/// A program, and the package that brings it.
const NEEDED: [(&str, &str); 2] = [("minio", "minio-server"), ("traefik", "traefik>=3.6")];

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
        "the soak test needs MinIO and Traefik: install micromamba, which fetches them from conda-forge, \
         or put both programs into target/conda/bin"
    );
    eprintln!("xtask: installing MinIO and Traefik from conda-forge");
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
