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
/// After this time, containers start although their dependencies are not yet healthy.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(120);
const HEALTH_POLL_INTERVAL: Duration = Duration::from_millis(200);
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
    let deadline = Instant::now() + HEALTH_TIMEOUT;
    let (mut left, mut failed) = (containers.clone(), Vec::new());
    while !left.is_empty() {
        let Ok(there) = engine.get("/containers/json?all=1") else {
            failed.extend(start_together(engine, left.into_iter().collect()));
            break;
        };
        // Those with --rm went when they were stopped, and some stay with the other engine.
        left.retain(|id| each(&there).any(|it| text(it, "Id") == id));
        let ready = next_to_start(&there, &left, Instant::now() < deadline);
        if ready.is_empty() {
            engine.wait(async { tokio::time::sleep(HEALTH_POLL_INTERVAL).await });
        }
        left.retain(|id| !ready.contains(id));
        failed.extend(start_together(engine, ready));
    }
    failed
}

/// Those of `left` that can start now. None, while all wait for health checks.
fn next_to_start(there: &Value, left: &BTreeSet<String>, awaits_health: bool) -> Vec<String> {
    let left: Vec<&Value> = each(there)
        .filter(|it| left.contains(text(it, "Id")))
        .collect();
    let mut ready = left.clone();
    ready.retain(|it| {
        !left
            .iter()
            .any(|other| links_to(it, other) || condition(it, other).is_some())
    });
    // They depend on each other.
    if ready.is_empty() {
        ready = left;
    }
    let is_waiting = |it: &Value| {
        let mut starting =
            each(there).filter(|other| text(other, "Status").contains("health: starting"));
        awaits_health
            && text(it, "State") != "running"
            && starting.any(|other| condition(it, other) == Some("service_healthy"))
    };
    ready.retain(|it| !is_waiting(it));
    ready.iter().map(|it| text(it, "Id").to_owned()).collect()
}

/// The condition with which a container of Compose depends on another. The label lists `SERVICE[:CONDITION[:RESTART]]`.
fn condition<'a>(container: &'a Value, target: &Value) -> Option<&'a str> {
    let (own, other) = (&container["Labels"], &target["Labels"]);
    if own["com.docker.compose.project"] != other["com.docker.compose.project"] {
        return None;
    }
    let service = other["com.docker.compose.service"].as_str()?;
    text(own, "com.docker.compose.depends_on")
        .split(',')
        .find_map(|entry| {
            let mut parts = entry.split(':');
            (parts.next() == Some(service)).then(|| parts.next().unwrap_or_default())
        })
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
    use serde_json::json;

    use super::*;

    #[test]
    fn containers_of_compose_start_after_their_dependencies() {
        let next = |left: &str, status: &str, awaits_health: bool| {
            let there = [
                ("a", "db", ""),
                (
                    "a",
                    "web",
                    "gone:service_started:true,db:service_healthy:false",
                ),
                ("a", "cron", "db"),
                ("b", "other", "db:service_healthy"),
                ("c", "x", "y"),
                ("c", "y", "x"),
            ]
            .map(|(project, name, needs)| {
                json!({"Id": name, "Status": status, "Labels": {
                    "com.docker.compose.project": project,
                    "com.docker.compose.service": name,
                    "com.docker.compose.depends_on": needs,
                }})
            });
            let left = left.split(' ').map(str::to_owned).collect();
            next_to_start(&json!(there), &left, awaits_health).join(" ")
        };
        let starting = "Up 1 second (health: starting)";
        assert_eq!(next("db web cron other", "", true), "db other");
        assert_eq!(next("web cron", starting, true), "cron");
        assert_eq!(next("web", starting, true), "");
        assert_eq!(next("web", starting, false), "web");
        assert_eq!(next("web", "Up 2 seconds (healthy)", true), "web");
        assert_eq!(next("x y", "", true), "x y");
    }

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
