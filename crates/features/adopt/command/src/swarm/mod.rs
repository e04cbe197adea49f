//! Migrates the host's swarm membership: the node's identity and, on managers, the raft log. Task containers stay with
//! dockerd, which removes them when it stops, and skep's agent creates new ones for the same tasks.
//!
//! ```text
//! <docker>/swarm           dockerd's files, which stay as they are
//! <skep>/swarm             made of them, and a member of the swarm from then on
//! <skep>/adopt/node-moved  skep may have changed the swarm: the rollback begins with skep's files
//! <docker>/swarm.returned  during a rollback, made of skep's files; then its files are linked to <docker>/swarm
//! ```

mod docker_state;
mod kernel;
mod node_files;
mod survey;
mod worker;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use skep_cli::{Echo, prompt};
use skep_files::{FileError, ignore_not_found};
use skep_rpc::{Kek, NodeFiles};

use self::docker_state::DockerState;
use crate::drain::{Drain, activate, protect};
use crate::error::{AdoptError, Result};
use crate::finding::Finding;
use crate::host::{Api, Host};
use crate::journal::Step;
use crate::part::Part;

pub(crate) use self::worker::{MANAGED_VARIABLE, stopped_tasks, tasks_at_risk};

/// How long a node may take to reach its swarm before that is reported. With dockerd's managers an election takes 20 s.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(60);
const CONTACT_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The part of a migration that covers the swarm node.
#[derive(Debug)]
pub struct Swarm {
    /// Prints a progress message.
    report: fn(&str),
    /// What unlocks the managers' keys, with autolock.
    unlock_key: Option<Kek>,
}

impl Swarm {
    pub fn reporting(report: fn(&str)) -> Self {
        Self {
            report,
            unlock_key: None,
        }
    }

    /// Moves this node's tasks to other nodes if it is a manager. A worker cannot do that.
    fn clear(&self, host: &Host) -> Result<()> {
        match managed_node(&host.dockerd)? {
            Some(id) => Drain::open(&host.dockerd, self.report)?.clear(&id, "This host"),
            None => Ok(()),
        }
    }

    /// Keeps the remaining tasks on this node if it is a manager. Returns when they were stopped, if they were.
    pub(crate) fn protect_tasks(&self, engine: &Api, is_dockerd: bool) -> Result<Option<Instant>> {
        match managed_node(engine)? {
            Some(id) => protect(engine, &id, is_dockerd, self.report),
            None => Ok(None),
        }
    }

    /// Activates this node again if it was drained or paused for the migration.
    pub fn reactivate(&self, engine: &Api, command: &str) -> Vec<Finding> {
        let Ok(Some(id)) = managed_node(engine) else {
            return Vec::new();
        };
        let describe = |error| {
            let advice = format!(
                "See `{command} node ls`. Activate this node first, and the paused ones once its tasks run."
            );
            Finding::warning(format!("Failed to activate all nodes: {error}."), advice)
        };
        activate(engine, &id)
            .err()
            .map(describe)
            .into_iter()
            .collect()
    }

    /// Fetches the unlock key from an engine. It is never stored, so after a crash the user is prompted.
    fn ask_unlock_key(&mut self, engine: &Api) -> Result<()> {
        let info = engine.get("/info")?;
        if info["Swarm"]["ControlAvailable"] == true {
            let key = engine.get("/swarm/unlockkey")?;
            let key = key["UnlockKey"].as_str().unwrap_or_default();
            self.unlock_key = Kek::parse(key).ok();
        }
        Ok(())
    }

    /// The key that opens this node's files, if they need one.
    fn key_of(&mut self, dir: &Path) -> Result<Option<Kek>> {
        if !NodeFiles::new(dir).is_locked()? {
            return Ok(None);
        }
        if self.unlock_key.is_none() {
            let refused = |why: &dyn std::fmt::Display| {
                AdoptError::Refused(format!("this manager's files are locked: {why}"))
            };
            let typed = prompt("Please enter unlock key: ", Echo::Off);
            let typed = typed.map_err(|error| refused(&error))?;
            self.unlock_key = Some(Kek::parse(&typed).map_err(|error| refused(&error))?);
        }
        Ok(self.unlock_key.clone())
    }

    /// Unlocks the engine that has the node now, if it is locked and the key is known.
    pub(crate) fn unlock(&self, engine: &Api) -> Result<()> {
        if let Some(key) = &self.unlock_key
            && engine.get("/info")?["Swarm"]["LocalNodeState"] == "locked"
        {
            engine.post("/swarm/unlock", &json!({"UnlockKey": key.to_string()}))?;
        }
        Ok(())
    }

    /// Unlocks the engine that has the node now, and waits until that has reached its swarm.
    fn reach_swarm(&self, engine: &Api, command: &str) -> Result<Vec<Finding>> {
        let begun = Instant::now();
        let mut is_unlocked = false;
        loop {
            let info = engine.get("/info")?;
            let swarm = &info["Swarm"];
            match (swarm["LocalNodeState"].as_str(), &self.unlock_key) {
                (Some("active" | "inactive") | None, _) => return Ok(Vec::new()),
                (Some("locked"), Some(_)) if !is_unlocked => {
                    self.unlock(engine)?;
                    is_unlocked = true;
                }
                (Some("locked"), None) => {
                    let advice = format!("Run `{command} swarm unlock`.");
                    return Ok(vec![Finding::warning("This manager is locked.", advice)]);
                }
                _ if begun.elapsed() > CONTACT_TIMEOUT => return Ok(vec![out_of_reach(swarm)]),
                _ => std::thread::sleep(CONTACT_POLL_INTERVAL),
            }
        }
    }
}

impl Part for Swarm {
    fn survey(&mut self, host: &Host) -> Result<Vec<Finding>> {
        let mut findings = survey::survey(host)?;
        let is_member = DockerState::read(&docker_dir(host))?.is_some();
        if is_member && skep_dir(host).join("node.json").exists() {
            let what = "skep on this host is already part of a swarm.";
            findings.push(Finding::blocker(what, "Run `skep swarm leave` first."));
        }
        Ok(findings)
    }

    fn before_stop(&mut self, host: &Host) -> Result<Vec<Step>> {
        self.ask_unlock_key(&host.dockerd)?;
        self.clear(host)?;
        Ok(Vec::new())
    }

    fn after_stop(&mut self, host: &Host) -> Result<Vec<Step>> {
        let docker = docker_dir(host);
        if DockerState::read(&docker)?.is_none() {
            return Ok(Vec::new());
        }
        let staged = host.staging().join("swarm");
        remove(&staged)?;
        let kek = self.key_of(&docker)?;
        let known_as = host.info["Swarm"]["NodeAddr"].as_str().unwrap_or_default();
        node_files::to_skep(&docker, &staged, known_as, kek.as_ref())?;
        if !skep_dir(host).join("node.json").exists() {
            // Leftovers of a swarm that skep was in before.
            remove(&skep_dir(host))?;
        }
        Ok(vec![
            Step::Rename {
                from: staged,
                to: skep_dir(host),
            },
            Step::write(mark(host), "", 0o600)?,
        ])
    }

    fn after_start(&mut self, skep: &Api) -> Result<Vec<Finding>> {
        let mut findings = self.reach_swarm(skep, "skep")?;
        if findings.is_empty() {
            findings = self.reactivate(skep, "skep");
        }
        Ok(findings)
    }

    fn before_end(&mut self, skep: &Api) -> Result<()> {
        // After a crash it may not run. Then the user is asked, if the key is needed at all.
        let _ = self.ask_unlock_key(skep);
        Ok(())
    }

    fn before_return(&mut self, host: &Host) -> Result<Vec<Step>> {
        let (docker, skep) = (docker_dir(host), skep_dir(host));
        let is_member = skep.join("node.json").exists();
        if !mark(host).exists() && !is_member {
            // skep was no member, and dockerd's files are as they should be.
            return Ok(Vec::new());
        }
        let returned = returned_dir(host);
        remove(&returned)?;
        if is_member {
            let before = DockerState::read(&docker)?;
            let kek = self.key_of(&skep)?;
            node_files::to_docker(&skep, &returned, before, kek.as_ref())?;
        } else {
            // The node has left the swarm since.
            fs::create_dir(&returned).map_err(FileError::on("create", &returned))?;
        }
        // It replaces dockerd's old files, which lack the changes made since.
        let mut steps = vec![Step::Link {
            from: returned,
            to: docker,
        }];
        if !mark(host).exists() {
            // skep has entered the swarm since the migration, so none of its steps takes these files away.
            let to = host.adoption().join("swarm-returned");
            steps.push(Step::Rename { from: skep, to });
        }
        Ok(steps)
    }

    fn after_return(&mut self, host: &Host) -> Result<Vec<Finding>> {
        remove(&returned_dir(host))?;
        let mut findings = self.reach_swarm(&host.dockerd, "docker")?;
        if findings.is_empty() {
            findings = self.reactivate(&host.dockerd, "docker");
        }
        Ok(findings)
    }
}

/// Removes the containers of the node's tasks from skep, once the node is dockerd's again.
pub(crate) fn remove_tasks(skep: &Api) -> Result<()> {
    let all = skep.get("/containers/json?all=1")?;
    for container in all.as_array().into_iter().flatten() {
        let id = container["Id"].as_str().unwrap_or_default();
        if container["Labels"]["com.docker.swarm.task.id"].is_string() {
            let path = format!("/containers/{id}?force=1&v=1");
            // One that stays does no harm: it is stopped, and has no network.
            let _ = skep.wait(skep.client().delete(&path));
        }
    }
    Ok(())
}

/// The node's id, if its engine is a manager that takes part.
fn managed_node(engine: &Api) -> Result<Option<String>> {
    let info = engine.get("/info")?;
    let swarm = &info["Swarm"];
    let is_manager = swarm["ControlAvailable"] == true && swarm["LocalNodeState"] == "active";
    Ok(swarm["NodeID"]
        .as_str()
        .filter(|_| is_manager)
        .map(str::to_owned))
}

fn out_of_reach(swarm: &Value) -> Finding {
    let why = swarm["Error"].as_str().filter(|why| !why.is_empty());
    let why = why.unwrap_or("no manager responds");
    Finding::warning(
        format!("This node has not reached its swarm yet: {why}."),
        "See `docker info`. When it is ready, activate any nodes that have the label skep.adopt.drained, this one first.",
    )
}

fn docker_dir(host: &Host) -> PathBuf {
    host.docker.join("swarm")
}

fn skep_dir(host: &Host) -> PathBuf {
    host.skep.join("swarm")
}

fn mark(host: &Host) -> PathBuf {
    host.adoption().join("node-moved")
}

/// Where dockerd's new files are made, on its file system.
fn returned_dir(host: &Host) -> PathBuf {
    host.docker.join("swarm.returned")
}

fn remove(dir: &Path) -> Result<()> {
    Ok(ignore_not_found(fs::remove_dir_all(dir)).map_err(FileError::on("remove", dir))?)
}
