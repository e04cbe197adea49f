//! Converts a node's files between dockerd's swarm directory and skep's, both ways: certificates, addresses, known
//! managers and, on managers, the raft log entry by entry. Both engines are stopped. `docs/internals/adopt-swarm.md` has
//! the table.

use std::fs;
use std::path::Path;

use rand::Rng as _;
use skep_files::FileError;
use skep_node::StateDir;
use skep_objects::swarmkit::NodeRole;
use skep_rpc::{Kek, KeyHeaders, NodeFiles};
use skep_store::seal::{Dek, DekSet};
use skep_store::{MemberLog, etcd};

use super::docker_state::DockerState;
use crate::error::{AdoptError, Result};

/// Headers with the keys of the raft log, the newest first.
const DEK_HEADERS: [&str; 2] = ["raft-dek-pending", "raft-dek"];

/// Makes skep's directory from dockerd's. `known_as` is this node's address, as dockerd said it.
pub(super) fn to_skep(docker: &Path, skep: &Path, known_as: &str, kek: Option<&Kek>) -> Result<()> {
    let state = DockerState::read(docker)?;
    let state = state.ok_or_else(|| AdoptError::content(docker, "docker-state.json is missing"))?;
    copy_certificates(docker, skep)?;
    let files = NodeFiles::new(skep);
    let credentials = files.load(kek)?;
    let mut known_as = known_as.to_owned();
    if credentials.certificate().role() == NodeRole::Manager {
        let keys = raft_keys(&files, kek)?;
        let mut log = etcd::read(&docker.join("raft"), &keys)?.ok_or_else(|| {
            AdoptError::content(docker.join("raft"), "this manager's raft log is missing")
        })?;
        // A manager that has joined has 0.0.0.0 in its own record. The member list has its real address.
        let members = log.members();
        if let Some(me) = members.get(log.identity.raft_id) {
            log.identity.addr.clone_from(&me.addr);
            known_as.clone_from(&me.addr);
        }
        log.write(&skep.join("raft"), keys.current(), &mut random)?;
    }
    let (theirs, ours) = (dir(docker), dir(skep));
    ours.save_peers(&theirs.peers()?)?;
    Ok(ours.save_settings(&state.settings(&known_as)?)?)
}

/// Makes dockerd's directory from skep's, with what dockerd noted `before`.
pub(super) fn to_docker(
    skep: &Path,
    docker: &Path,
    before: Option<DockerState>,
    kek: Option<&Kek>,
) -> Result<()> {
    let (ours, theirs) = (dir(skep), dir(docker));
    let settings = ours.settings()?;
    let settings = settings.ok_or_else(|| AdoptError::content(skep, "node.json is missing"))?;
    let files = NodeFiles::new(skep);
    files.save_for_dockerd(docker, kek)?;
    if files.load(kek)?.certificate().role() == NodeRole::Manager {
        let keys = raft_keys(&files, kek)?;
        // Without a log the manager was still joining, and dockerd joins again.
        if let Some(log) = MemberLog::read(&skep.join("raft"), keys.clone())? {
            etcd::write(&log, &docker.join("raft"), keys.current(), &mut random)?;
        }
    }
    theirs.save_peers(&ours.peers()?)?;
    let mut state = before.unwrap_or_default();
    state.update(&settings);
    state.write(docker)
}

fn dir(path: &Path) -> StateDir {
    StateDir::new(path.to_owned())
}

fn random(bytes: &mut [u8]) {
    rand::rng().fill_bytes(bytes);
}

fn copy_certificates(from: &Path, to: &Path) -> Result<()> {
    let (from, to) = (from.join("certificates"), to.join("certificates"));
    fs::create_dir_all(&to).map_err(FileError::on("create", &to))?;
    for name in ["swarm-root-ca.crt", "swarm-node.crt", "swarm-node.key"] {
        let file = from.join(name);
        fs::copy(&file, to.join(name)).map_err(FileError::on("copy", &file))?;
    }
    Ok(())
}

/// The keys of the raft log, from the headers of the node's key.
fn raft_keys(files: &NodeFiles, kek: Option<&Kek>) -> Result<DekSet> {
    let headers: KeyHeaders = files.headers()?.unwrap_or_default();
    let mut keys: Option<DekSet> = None;
    for opened in DEK_HEADERS
        .iter()
        .filter_map(|name| headers.open(name, kek))
    {
        let unusable = |why: &dyn std::fmt::Display| {
            AdoptError::Refused(format!("read the key of this manager's raft log: {why}"))
        };
        let key = opened.map_err(|error| unusable(&error))?;
        let key = <[u8; 32]>::try_from(key.as_slice()).map_err(|error| unusable(&error))?;
        keys = Some(match keys {
            None => DekSet::new(Dek::new(key)),
            Some(newer) => newer.with_older(Dek::new(key)),
        });
    }
    let missing = || AdoptError::Refused("this manager has no key for its raft log".to_owned());
    keys.ok_or_else(missing)
}
