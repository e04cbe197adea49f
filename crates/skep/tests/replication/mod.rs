//! Replicated volumes on several hosts, with Docker's own command line. `cargo xtask bench volumes` has more failures,
//! and the times.

mod conversion;
mod disk_failure;
mod existing;
mod failed_replica;
mod fencing;
mod forced_cluster;
mod group;
mod kernel;
mod mirror;
mod nodes;
mod postgres;
mod risks;
mod swarm_restore;
mod synchronous;
mod synchronous_faults;

use skep_testkit::{Host, eventually};

use crate::command_line::docker;

const SKEP: &str = env!("CARGO_BIN_EXE_skep");

/// Waits until a command prints a text. Gives all that it prints.
fn await_text(host: &Host, line: &str, text: &str) -> String {
    eventually(&format!("`{line}` prints {text:?}"), || {
        let printed = docker(host, line).stdout;
        match printed.contains(text) {
            true => Ok(printed),
            false => Err(printed),
        }
    })
}

/// The volumes in which a host keeps what no other one got.
fn set_aside(host: &Host) -> String {
    docker(host, "volume ls -q --filter label=skep.set-aside").ok()
}
