//! Finds the services that have to run on one node, and the sources that they list in `skep.data` for that.

use std::collections::BTreeSet;
use std::path::Path;

use super::{Member, Sources};
use crate::local_data::GROUP_PREFIX;
use crate::local_data::kind::is_system_path;
use crate::local_data::storage::Storage;

/// The value of `skep.data` for each service, and why some are not kept on one node.
pub(super) struct Groups {
    pub sources: Vec<Sources>,
    pub warnings: Vec<String>,
}

/// Services that need one host for another reason than their data.
struct Tie {
    /// It stands for their node in `skep.data`, even if they have no data.
    source: String,
    members: Vec<usize>,
}

/// `paths` has the project's paths and their volumes. Fails if services that share a namespace cannot run on one node.
pub(super) fn find(members: &[Member], paths: &Sources) -> Result<Groups, String> {
    let mut ties = joined_services(members)?;
    let mut groups = listed_sources(members, paths, &ties);
    for tie in &ties {
        let is_tied = |index: &usize| groups.sources[*index].contains(&tie.source);
        if !tie.members.iter().all(is_tied) {
            return Err(format!(
                "{} share a namespace or volumes_from, so they have to run on one node. Give them the same \
                 constraints, one replica each, and no replicated volume",
                names(tie.members.iter().map(|index| &members[*index]))
            ));
        }
    }
    // Unlike a namespace, the loopback may not be used to reach another service at all.
    if let Some(loopback) = loopback_users(members) {
        let users = names(loopback.members.iter().map(|index| &members[*index]));
        ties.push(loopback);
        let with_loopback = listed_sources(members, paths, &ties);
        if with_loopback.warnings == groups.warnings {
            return Ok(with_loopback);
        }
        groups.warnings.push(format!(
            "WARNING: {users} may not fit on one node, and then cannot reach each other by 127.0.0.1."
        ));
    }
    Ok(groups)
}

fn joined_services(members: &[Member]) -> Result<Vec<Tie>, String> {
    let mut ties = Vec::new();
    for (index, member) in members.iter().enumerate() {
        for name in member.joined.all() {
            let other = members.iter().position(|other| other.name == *name);
            let other =
                other.ok_or_else(|| format!("{} joins {name}, which is missing", member.name))?;
            // Every node has a task of it.
            if !members[other].is_global {
                ties.push(Tie {
                    source: format!("{GROUP_PREFIX}{name}"),
                    members: vec![other, index],
                });
            }
        }
    }
    Ok(ties)
}

fn loopback_users(members: &[Member]) -> Option<Tie> {
    let is_user = |index: &usize| members[*index].uses_loopback && members[*index].can_join_group();
    let users = Vec::from_iter((0..members.len()).filter(is_user));
    let stack = &members[*users.get(1)?].stack;
    Some(Tie {
        source: format!("{GROUP_PREFIX}{stack}-loopback"),
        members: users,
    })
}

/// Each service lists its paths, and the sources that connect it with other services.
fn listed_sources(members: &[Member], paths: &Sources, ties: &[Tie]) -> Groups {
    let mut warnings = Vec::new();
    let mut used = used_sources(members, paths);
    let all_data = used.clone();
    for tie in ties {
        for index in &tie.members {
            if members[*index].can_join_group() {
                used[*index].insert(tie.source.clone());
            }
        }
    }
    let is_path = |source: &String| source.starts_with('/') || paths.contains(source);
    let shared = shared_sources(&used);
    for (member, sources) in members.iter().zip(&mut used) {
        sources.retain(|source| is_path(source) || shared.contains(source));
        if !sources.is_empty() && member.needs_several_nodes {
            warnings.push(warning(
                &[member],
                sources,
                "the replicas need several nodes",
            ));
            sources.clear();
        }
    }
    let shared = shared_sources(&used);
    for (indices, mut common) in components(&used, &shared) {
        let connected = Vec::from_iter(indices.iter().map(|index| &members[*index]));
        if let Some(why) = conflict(&connected) {
            warnings.push(warning(&connected, &common, why));
            common.clear();
        }
        // The first task chooses the node for all, so it has to look for the data of all.
        if common.iter().any(|source| source.starts_with(GROUP_PREFIX)) {
            common.extend(indices.iter().flat_map(|index| all_data[*index].clone()));
        }
        for index in indices {
            used[index].retain(|source| is_path(source) && !shared.contains(source));
            used[index].extend(common.iter().cloned());
        }
    }
    Groups {
        sources: used,
        warnings,
    }
}

impl Member {
    fn can_join_group(&self) -> bool {
        let mut storages = self.mounts.iter().map(|mount| mount.storage);
        !self.is_exempt
            && !self.needs_several_nodes
            && storages.all(|storage| storage != Storage::Replicated)
    }
}

fn names<'a>(members: impl Iterator<Item = &'a Member>) -> String {
    Vec::from_iter(members.map(|member| member.name.as_str())).join(", ")
}

/// For each service, its local volumes, and the paths that it uses and some service writes to.
fn used_sources(members: &[Member], paths: &BTreeSet<String>) -> Vec<Sources> {
    let mounts = members
        .iter()
        .filter(|member| !member.is_exempt)
        .flat_map(|member| member.mounts.iter().map(move |mount| (member, mount)));
    let mut data = BTreeSet::new();
    for (member, mount) in mounts.clone() {
        // Several replicas with an absolute path suggest shared storage.
        let is_own = !mount.source.starts_with('/')
            || paths.contains(&mount.source)
            || member.is_single_compose_replica();
        // A template gives each task its own source.
        if mount.can_be_data && is_own && !mount.source.contains("{{") {
            data.insert(mount.source.as_str());
        }
    }
    // A backup service may mount only their parent, read-only.
    let has_data = |parent: &&str| {
        parent.starts_with('/')
            && !is_system_path(parent)
            && data.iter().any(|path| Path::new(path).starts_with(parent))
    };
    let sources = mounts.map(|(_, mount)| mount.source.as_str());
    let parents = Vec::from_iter(sources.filter(has_data));
    data.extend(parents);
    let of_member = |member: &Member| {
        let mounts = member.mounts.iter().filter(|_| !member.is_exempt);
        mounts
            .flat_map(|mount| Path::new(&mount.source).ancestors())
            .filter_map(|path| path.to_str().filter(|path| data.contains(path)))
            .map(str::to_owned)
            .collect()
    };
    members.iter().map(of_member).collect()
}

fn shared_sources(used: &[Sources]) -> Sources {
    let mut seen = BTreeSet::new();
    let repeated = used.iter().flatten().filter(|source| !seen.insert(*source));
    repeated.cloned().collect()
}

/// The indices of services that shared sources connect, with these sources.
fn components(used: &[Sources], shared: &Sources) -> Vec<(Vec<usize>, Sources)> {
    let mut all: Vec<(Vec<usize>, Sources)> = Vec::new();
    for (index, own) in used.iter().enumerate() {
        let mut indices = vec![index];
        let mut sources = own & shared;
        for (others, theirs) in all.extract_if(.., |(_, theirs)| !theirs.is_disjoint(own)) {
            indices.extend(others);
            sources.extend(theirs);
        }
        indices.sort_unstable();
        all.push((indices, sources));
    }
    all
}

/// Why these services may be unable to run on one node.
fn conflict(members: &[&Member]) -> Option<&'static str> {
    let constraints = members.iter().map(|member| &member.constraints);
    if BTreeSet::from_iter(constraints.filter(|set| !set.is_empty())).len() > 1 {
        return Some("their placement constraints differ");
    }
    let mut seen = BTreeSet::new();
    let mut ports = members.iter().flat_map(|member| &member.host_ports);
    ports
        .any(|port| !seen.insert(port))
        .then_some("they publish the same host port")
}

fn warning(members: &[&Member], sources: &Sources, why: &str) -> String {
    let names = names(members.iter().copied());
    let sources = Vec::from_iter(sources.iter().map(String::as_str)).join(", ");
    format!(
        "WARNING: the tasks of {names} are not kept on one node, because {why}. Each node has its own {sources}."
    )
}
