//! What the program costs: `cargo xtask bench` runs the benches in `bin`. Benches of one crate alone are in
//! that crate.
//!
//! Here is what they share: figures of both sides in one table, memory and CPU time of processes, the peer
//! itself.

mod disk;
pub mod lists;
mod machine;
mod table;
mod times;

use std::path::PathBuf;

use anyhow::{Context as _, Result, bail};
use serde_json::Value;
use skep_testkit::{Host, Registry, images};

pub use disk::Disk;
pub use machine::{anonymous_mb, await_rest, cpu_ms, daemons, mirrors, pss_mb, shims};
pub use table::{Figures, Unit, print};
pub use times::Times;

/// The program as packages ship it, whichever profile the bench itself has: `target/…/dist/skep`.
/// `SKEP_PROGRAM` names another one.
pub fn program() -> Result<PathBuf> {
    if let Some(named) = std::env::var_os("SKEP_PROGRAM") {
        return Ok(std::path::absolute(named)?);
    }
    let bench = std::env::current_exe()?;
    let program = bench
        .ancestors()
        .nth(2)
        .context("no target directory")?
        .join("dist/skep");
    if !program.exists() {
        bail!("{program:?} is missing: cargo build --profile dist -p skep");
    }
    Ok(program)
}

/// Why there is no peer on this machine, if there is none.
pub fn peer_is_missing() -> Option<&'static str> {
    match skep_testkit::dockerd() {
        Ok(_) => None,
        Err(_) => Some("not installed (Debian: docker.io)"),
    }
}

/// Pushes a BusyBox image; returns its name by digest.
pub fn publish(host: &Host, registry: &Registry) -> Result<String> {
    let name = format!("{}/bench:1", registry.name);
    host.docker_with_input(&["import", "-", &name], &images::busybox()?)
        .ok();
    host.docker(&["push", "-q", &name]).ok();
    let image = ask(host, "GET", &format!("/images/{name}/json"), None)?;
    let digest = image["RepoDigests"][0].as_str();
    Ok(digest.context("the pushed image has no digest")?.to_owned())
}

/// Asks the API; a refusal is an error.
pub fn ask(host: &Host, method: &str, path: &str, body: Option<&Value>) -> Result<Value> {
    let answer = host.api(method, path, body)?;
    if answer.status >= 400 {
        bail!("{method} {path}: {} {}", answer.status, answer.text());
    }
    Ok(answer.json())
}
