//! `cargo xtask bench`: prints measurements, each with its ratio to a peer or baseline from the same run.

use std::process::Command;

use anyhow::{Context as _, Result, bail};

use crate::command::run as run_command;
use crate::{compiler, tools};

/// Name, package, kind of target, and target. Each prints its own table.
const BENCHES: &[(&str, &str, &str, &str)] = &[
    ("engine", "skep-bench", "--bin", "engine"),
    ("build", "skep-bench", "--bin", "builds"),
    ("adopt", "skep-bench", "--bin", "adopt"),
    ("cluster", "skep-bench", "--bin", "cluster"),
    ("peers", "skep-bench", "--bin", "peers"),
    ("stacks", "skep-bench", "--bin", "stacks"),
    ("git", "skep-bench", "--bin", "git"),
    ("scale", "skep-bench", "--bin", "scale"),
    ("encryption", "skep-bench", "--bin", "encryption"),
    ("idle", "skep-bench", "--bin", "idle"),
    ("images", "skep-bench", "--bin", "images"),
    ("logs", "skep-bench", "--bin", "logs"),
    ("managers", "skep-bench", "--bin", "managers"),
    ("volumes", "skep-bench", "--bin", "volumes"),
    ("move", "skep-bench", "--bin", "moves"),
    ("front", "skep-proxy", "--example", "bench_front"),
    ("dashboard", "skep-bench", "--bin", "dashboard"),
    ("scheduler", "skep-manager", "--example", "bench_scheduler"),
    ("manager", "skep-bench", "--bin", "manager"),
    ("store", "skep-store", "--example", "store_bench"),
    ("net", "skep-net", "--example", "bench_net"),
    ("runtime", "skep-runtime", "--example", "bench"),
];

/// The others start daemons of the packaged program.
const WITHOUT_DAEMON: [&str; 5] = ["scheduler", "manager", "store", "net", "runtime"];
/// These start no other program, and need no root.
const WITHOUT_TOOLS: [&str; 3] = ["scheduler", "manager", "store"];

/// Runs all benches, or those named.
pub fn run(names: &[String]) -> Result<()> {
    if let Some(unknown) = names
        .iter()
        .find(|name| BENCHES.iter().all(|(known, ..)| known != name))
    {
        let known: Vec<_> = BENCHES.iter().map(|(name, ..)| *name).collect();
        bail!(
            "unknown benchmark {unknown:?}; available: {}",
            known.join(", ")
        );
    }
    let is_chosen = |name: &str| names.is_empty() || names.iter().any(|it| it == name);
    let chosen: Vec<_> = BENCHES.iter().filter(|it| is_chosen(it.0)).collect();
    // Everything is built first, so that the measurements follow each other without a build between them.
    let mut build = Command::new("cargo");
    build.args(["build", "--quiet", "--release"]);
    for &&(_, package, kind, target) in &chosen {
        build.args(["--package", package, kind, target]);
    }
    run_command(&mut build)?;
    if chosen.iter().any(|it| !WITHOUT_TOOLS.contains(&it.0)) {
        tools::install_with_newest()?;
    }
    if is_chosen("peers") {
        tools::install_peers()?;
    }
    if is_chosen("encryption") {
        tools::install_tunnel_bench()?;
    }
    if is_chosen("move") {
        tools::install_rsync()?;
    }
    let has_program = std::env::var_os("SKEP_PROGRAM").is_some();
    if !has_program && chosen.iter().any(|it| !WITHOUT_DAEMON.contains(&it.0)) {
        let program = ["build", "--quiet", "--profile", "dist", "--package", "skep"];
        run_command(Command::new("cargo").args(program))?;
    }
    let own = compiler::own_path()?;
    let profiles = own.ancestors().nth(2).context("no target directory")?;
    let mut failed = Vec::new();
    for &(name, _, kind, target) in chosen {
        println!("== {name}");
        let folder = match kind {
            "--example" => "release/examples",
            _ => "release",
        };
        let program = profiles.join(folder).join(target);
        let mut command = match WITHOUT_TOOLS.contains(&name) {
            true => Command::new(program),
            false => tools::command(program)?,
        };
        command.env("SKEP_PEER", tools::path("docker-engine"));
        if name == "store" {
            // It writes its log there, on a real disk.
            command.arg(std::env::temp_dir().join("skep-store-bench"));
        }
        if let Err(error) = run_command(&mut command) {
            eprintln!("xtask: {error:#}");
            failed.push(name);
        }
    }
    if !failed.is_empty() {
        bail!("these benches failed: {}", failed.join(", "));
    }
    Ok(())
}
