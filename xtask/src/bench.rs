//! `cargo xtask bench`: prints figures, each with its ratio to the peer or floor of the same run.

use std::process::Command;

use anyhow::{Result, bail};

use crate::{peer, run as run_command};

/// Name, package, kind of target, and target. Each prints its own table.
const BENCHES: &[(&str, &str, &str, &str)] = &[
    ("engine", "skep-bench", "--bin", "engine"),
    ("build", "skep-bench", "--bin", "builds"),
    ("adopt", "skep-bench", "--bin", "adopt"),
    ("cluster", "skep-bench", "--bin", "cluster"),
    ("idle", "skep-bench", "--bin", "idle"),
    ("images", "skep-bench", "--bin", "images"),
    ("managers", "skep-bench", "--bin", "managers"),
    ("volumes", "skep-bench", "--bin", "volumes"),
    ("front", "skep-proxy", "--example", "bench_front"),
    ("dashboard", "skep-bench", "--bin", "dashboard"),
    ("scheduler", "skep-manager", "--bench", "scheduler"),
    ("manager", "skep-bench", "--bin", "manager"),
    ("store", "skep-store", "--example", "store_bench"),
    ("net", "skep-net", "--example", "bench_net"),
    ("runtime", "skep-runtime", "--example", "bench"),
];

/// Runs all benches, or those named.
pub fn run(names: &[String]) -> Result<()> {
    if let Some(unknown) = names
        .iter()
        .find(|name| BENCHES.iter().all(|(known, ..)| known != name))
    {
        let known: Vec<_> = BENCHES.iter().map(|(name, ..)| *name).collect();
        bail!("no bench {unknown:?}; there are {}", known.join(", "));
    }
    for &(name, package, kind, target) in BENCHES {
        if !names.is_empty() && names.iter().all(|wanted| wanted != name) {
            continue;
        }
        println!("== {name}");
        let verb = if kind == "--bench" { "bench" } else { "run" };
        let mut command = Command::new("cargo");
        command
            .args([verb, "--quiet", "--profile", "release"])
            .args(["--package", package, kind, target]);
        match name {
            // It starts daemons of the program itself.
            "adopt" | "build" | "cluster" | "dashboard" | "engine" | "front" | "idle"
            | "images" | "managers" | "volumes" => {
                let program = ["--profile", "dist", "--package", "skep"];
                run_command(
                    Command::new("cargo")
                        .args(["build", "--quiet"])
                        .args(program),
                )?;
                command.envs(peer::fetch()?.map(|folder| ("SKEP_PEER", folder)));
            }
            // It writes its log there, on a real disk.
            "store" => drop(
                command
                    .arg("--")
                    .arg(std::env::temp_dir().join("skep-store-bench")),
            ),
            _ => {}
        }
        run_command(&mut command)?;
    }
    Ok(())
}
