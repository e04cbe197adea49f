//! Starts and stops containers in parallel; those that depend on others start after them.

use std::collections::BTreeSet;
use std::fs;
use std::time::{Duration, Instant};

use futures::future::join_all;
use serde_json::Value;

use crate::error::{AdoptError, Result};
use crate::finding::Finding;
use crate::host::Api;
use crate::json::{each, text};

/// How long a daemon may take to respond: it restores its containers first.
const READY_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The signal that no process can ignore.
const KILL: i32 = 9;

/// Waits until a daemon that was started answers.
pub(crate) fn wait_until_ready(engine: &Api) -> Result<()> {
    let begun = Instant::now();
    loop {
        match engine.get("/version") {
            Err(error) if begun.elapsed() > READY_TIMEOUT => return Err(error),
            Err(_) => engine.wait(tokio::time::sleep(POLL_INTERVAL)),
            Ok(_) => return Ok(()),
        }
    }
}

/// Starts those that the engine has, and returns a finding for each that fails.
pub(crate) fn start_all(engine: &Api, containers: &BTreeSet<String>) -> Vec<Finding> {
    let Ok(there) = engine.get("/containers/json?all=1") else {
        return start_together(engine, containers.iter().cloned().collect());
    };
    // Those with --rm went when they were stopped, and some stay with the other engine.
    let mut left: Vec<&Value> = each(&there)
        .filter(|it| containers.contains(text(it, "Id")))
        .collect();
    let mut failed = Vec::new();
    while !left.is_empty() {
        let (mut waiting, mut ready): (Vec<&Value>, Vec<&Value>) = left
            .iter()
            .partition(|it| left.iter().any(|other| links_to(it, other)));
        if ready.is_empty() {
            ready.append(&mut waiting);
        }
        failed.extend(start_together(
            engine,
            ready.iter().map(|it| text(it, "Id").to_owned()).collect(),
        ));
        left = waiting;
    }
    failed
}

/// The target of `--link` has a name like `/web/db`. If both start at once, dockerd may leave it out of `/etc/hosts`.
fn links_to(container: &Value, target: &Value) -> bool {
    let mut parents =
        each(&target["Names"]).filter_map(|it| Some(it.as_str()?.rsplit_once('/')?.0));
    parents.any(|parent| each(&container["Names"]).any(|it| it == parent))
}

fn start_together(engine: &Api, mut left: Vec<String>) -> Vec<Finding> {
    loop {
        let starts = left.iter().map(|id| async move {
            let path = format!("/containers/{id}/start");
            let started = engine.client().post_empty(&path).await;
            started.err().map(|error| (id.clone(), error.message))
        });
        let failed: Vec<(String, String)> = engine
            .wait(join_all(starts))
            .into_iter()
            .flatten()
            .collect();
        // One that joins the network of another can start only after that.
        if failed.is_empty() || failed.len() == left.len() {
            return failed
                .into_iter()
                .map(|(id, why)| {
                    Finding::warning(
                        format!("Container {} failed to start: {why}.", name(engine, &id)),
                        "Fix the cause and start it manually",
                    )
                })
                .collect();
        }
        left = failed.into_iter().map(|(id, _)| id).collect();
    }
}

/// Stops them in parallel, each with its own timeout.
pub(crate) fn stop_all(engine: &Api, containers: &BTreeSet<String>) -> Result<()> {
    let stops = containers.iter().map(|id| async move {
        let path = format!("/containers/{id}/stop");
        let stopped = engine.client().post_empty(&path).await;
        stopped.map_err(|error| AdoptError::Api {
            request: path,
            why: error.message,
        })
    });
    let mut stopped = engine.wait(join_all(stops)).into_iter();
    stopped.try_for_each(|stopped| stopped.map(drop))
}

/// The containers that stop only by their timeout, because their program ignores the stop signal.
pub(crate) fn ignoring_signal(engine: &Api, containers: &BTreeSet<String>) -> BTreeSet<String> {
    let ignores_signal = |id: &&String| {
        let Ok(container) = engine.get(&format!("/containers/{id}/json")) else {
            return false;
        };
        let signal = container["Config"]["StopSignal"].as_str();
        let signal = signal.filter(|name| !name.is_empty()).unwrap_or("TERM");
        let status = fs::read_to_string(format!("/proc/{}/status", container["State"]["Pid"]));
        match (skep_engine::signal_number(signal), status) {
            (Ok(signal), Ok(status)) => ignores(&status, signal),
            _ => false,
        }
    };
    containers.iter().filter(ignores_signal).cloned().collect()
}

/// Whether a process ignores a signal, by its `/proc` status. PID 1 of a namespace gets only signals that it handles or
/// blocks.
fn ignores(status: &str, signal: i32) -> bool {
    let field = |name: &str| {
        let found = status.lines().find_map(|line| line.strip_prefix(name));
        found.unwrap_or_default().trim()
    };
    let numbers: Vec<&str> = field("NSpid:").split_whitespace().collect();
    let is_first = numbers.len() > 1 && numbers.last() == Some(&"1");
    let has = |signals: &str| {
        let signals = u64::from_str_radix(signals, 16).unwrap_or(u64::MAX);
        signals >> (signal - 1) & 1 == 1
    };
    is_first && signal != KILL && !has(field("SigCgt:")) && !has(field("SigBlk:"))
}

/// One of these containers that still has a process although its engine has exited. A killed engine leaves it behind,
/// and it keeps writing to its files.
pub(crate) fn survivor(containers: &BTreeSet<String>) -> Option<&String> {
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    // A zombie has no `exe` link.
    let mut alive = processes.filter(|process| fs::read_link(process.path().join("exe")).is_ok());
    alive.find_map(|process| {
        let groups = fs::read_to_string(process.path().join("cgroup")).ok()?;
        containers.iter().find(|id| groups.contains(id.as_str()))
    })
}

fn name(engine: &Api, id: &str) -> String {
    let container = engine.get(&format!("/containers/{id}/json"));
    let name = container.map(|it| it["Name"].as_str().unwrap_or(id).to_owned());
    name.unwrap_or_else(|_| id.to_owned())
        .trim_start_matches('/')
        .to_owned()
}

/// Ids of the containers that run, but for those that the swarm made.
pub(crate) fn running(engine: &Api) -> Result<BTreeSet<String>> {
    let request = "/containers/json";
    let answer = engine.get(request)?;
    let all = answer.as_array().ok_or_else(|| AdoptError::Api {
        request: request.to_owned(),
        why: "the response is not a list".to_owned(),
    })?;
    let is_task = |it: &&Value| it["Labels"]["com.docker.swarm.task.id"].is_string();
    let own = all.iter().filter(|it| !is_task(it));
    Ok(own
        .filter_map(|it| it["Id"].as_str().map(str::to_owned))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pid_1_gets_only_signals_that_it_handles_or_blocks() {
        let check = |numbers: &str, blocked: &str, caught: &str, signal: i32| {
            let status =
                format!("Name:\tx\nNSpid:\t{numbers}\nSigBlk:\t{blocked}\nSigCgt:\t{caught}\n");
            ignores(&status, signal)
        };
        let none = "0000000000000000";
        assert!(check("4711\t1", none, none, 15));
        // SIGTERM is the fifteenth.
        assert!(!check("4711\t1", none, "0000000000004000", 15));
        assert!(!check("4711\t1", "0000000000004000", none, 15));
        assert!(check("4711\t1", none, "0000000000004000", 2));
        assert!(!check("4711\t1", none, none, KILL));
        // With the host's processes, or behind an init of Docker's.
        assert!(!check("4711", none, none, 15));
        assert!(!check("4711\t7", none, none, 15));
        assert!(!ignores("", 15));
    }
}
