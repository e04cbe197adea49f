//! The differences that a check has found, until they are gone or accepted.
//!
//! The file is outside the migration's directory, so that it outlasts a rollback and `--finish`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use skep_async::spawn_blocking;
use skep_client::{Client, Endpoint};
use skep_files::{Durability, FileError};
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout_at};

use super::record::Record;
use crate::error::{AdoptError, Result};
use crate::fact::{Fact, Subject};
use crate::host::Api;
use crate::json::{each, read_optional, text};
use crate::{leftovers, tree};

/// How long the doctor waits for the engine. After that, all differences count as still there.
const RECHECK_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Default, Serialize, Deserialize)]
struct OpenDifferences {
    /// The socket of the engine that has the host's containers.
    socket: PathBuf,
    facts: BTreeSet<Fact>,
}

impl OpenDifferences {
    fn load(skep: &Path) -> Result<Self> {
        Ok(read_optional(&path(skep))?.unwrap_or_default())
    }

    /// Those that are still there.
    fn recheck(self, runtime: Handle) -> Result<Vec<Fact>> {
        let engine = Api::new(
            Client::new(Ok(Endpoint::Unix(self.socket)), None, Vec::new()),
            runtime,
        );
        let names = BTreeSet::from_iter(self.facts.iter().filter_map(|fact| match &fact.subject {
            Subject::Container(name) | Subject::Task { service: name, .. } => Some(name.as_str()),
            _ => None,
        }));
        let mut containers = Vec::new();
        for listed in each(&engine.get("/containers/json?all=1")?) {
            let own_names =
                each(&listed["Names"]).filter_map(|name| name.as_str()?.strip_prefix('/'));
            let service = text(&listed["Labels"], "com.docker.swarm.service.name");
            if own_names.chain([service]).any(|name| names.contains(name)) {
                containers
                    .extend(engine.find(&format!("/containers/{}/json", text(listed, "Id")))?);
            }
        }
        let mut now = Record::with_containers(&engine, &containers)?;
        now.add_firewall_rules(leftovers::all_rules());
        let is_about_task = |fact: &Fact| matches!(fact.subject, Subject::Task { .. });
        let is_manager = engine.get("/info")?["Swarm"]["ControlAvailable"] == true;
        if is_manager && !now.has_swarm() && self.facts.iter().any(is_about_task) {
            return Err(AdoptError::Refused("the swarm does not answer".to_owned()));
        }
        let before = Record {
            facts: self.facts,
            ..Record::default()
        };
        Ok(before.differences(&now))
    }
}

fn path(skep: &Path) -> PathBuf {
    skep.join("adopt-differences.json")
}

/// Adds these to the open differences. `engine` has the host's containers from now on.
pub(crate) fn keep_open(skep: &Path, engine: &Api, differences: &[Fact]) -> Result<()> {
    let mut open = OpenDifferences::load(skep)?;
    open.socket = engine.socket()?;
    open.facts.extend(differences.iter().cloned());
    if open.facts.is_empty() {
        return Ok(());
    }
    let path = path(skep);
    let text = serde_json::to_vec(&open).map_err(|error| AdoptError::content(&path, error))?;
    let written = skep_files::replace(&path, &text, 0o600, Durability::Full);
    Ok(written.map_err(FileError::on("write", path))?)
}

pub(crate) fn accept(skep: &Path) -> Result<()> {
    tree::remove(&path(skep))
}

/// For the doctor: the differences of the host with this data root that are still there. Forgets them once all are gone.
pub async fn open_differences(skep: PathBuf) -> Vec<String> {
    let deadline = Instant::now() + RECHECK_TIMEOUT;
    let root = skep.clone();
    let open = match timeout_at(
        deadline,
        spawn_blocking(move || OpenDifferences::load(&root)),
    )
    .await
    {
        Ok(Ok(Ok(open))) if !open.facts.is_empty() => open,
        Ok(Ok(Err(error))) => return vec![error.to_string()],
        // There are none, or the data root hangs, which the doctor reports separately.
        _ => return Vec::new(),
    };
    let stored = Vec::from_iter(open.facts.iter().cloned());
    let runtime = Handle::current();
    let recheck = spawn_blocking(move || {
        let left = open.recheck(runtime)?;
        if left.is_empty() {
            accept(&skep)?;
        }
        Ok::<_, AdoptError>(left)
    });
    let left = match timeout_at(deadline, recheck).await {
        Ok(Ok(Ok(left))) => left,
        _ => stored,
    };
    left.iter().map(Fact::as_difference).collect()
}
