//! `swarm restore ssh://`: new servers take the place of all nodes of a lost swarm.

use http::Method;
use skep_client::url;
use skep_objects::api::swarm::Swarm;
use skep_objects::recovery::{LostNode, Plan, ReplacementState, SwarmBackup};

use super::add::{Joining, add, in_another_swarm};
use super::install::{Facts, ensure_daemon};
use super::recovery::{self, Recovery, Successor};
use super::{Server, swarm_context};
use crate::cmd::repository::{CREDENTIALS_HEADER, Credentials};
use crate::cmd::typed::get;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::opts::listen_addr;

pub(in crate::cmd) async fn restore_swarm(
    context: &Context,
    matches: &Matches,
) -> Result<(), CliError> {
    let repository = matches.text("repository");
    if repository.is_empty() || matches.given("key") || matches.given("key-file") {
        return Err(CliError::new(
            "servers are restored from a --repository, without a key",
        ));
    }
    let credentials = Credentials::read(matches, repository)?.header();
    // A daemon has to read the repository. Installing skep is the only change before the question.
    let mut found = Vec::new();
    for server in servers_of(matches)? {
        let facts = ensure_daemon(&server, matches).await?;
        let info = recovery::info(&server).await?;
        found.push((server, facts, info));
    }
    // An earlier run may have named the servers in another order.
    found.sort_by_key(|(_, _, info)| !info.swarm.control_available);
    let hostnames = Vec::from_iter(found.iter().map(|(_, _, info)| {
        let is_in_swarm = info.swarm.local_node_state != "inactive";
        (info.name.clone(), is_in_swarm)
    }));
    let (servers, all_facts): (Vec<_>, Vec<_>) = found
        .into_iter()
        .map(|(server, facts, _)| (server, facts))
        .unzip();
    let first = servers[0].clone();
    let mut stored =
        swarm_context::for_restored_swarm(context, &first, matches.given_text("context-name"))?;
    let remote = context.with_client(first.client());
    let recovery = Recovery {
        context: &remote,
        credentials,
    };
    let (backup, plan, is_restored) = plan(&recovery, matches, &first).await?;
    let names = assign_names(&hostnames, &plan.nodes);
    let successors = servers.into_iter().zip(names);
    let mut successors =
        Vec::from_iter(successors.map(|(server, name)| Successor::new(server, name, &plan)));
    if is_restored {
        first.report("it has the restored swarm already");
    } else {
        print_backup(&backup);
    }
    if !plan.nodes.is_empty() {
        recovery::print_plan(&plan, &successors);
        recovery::confirm(matches)?;
    }

    for successor in &successors {
        successor.prepare(&remote).await?;
    }
    if !is_restored {
        found_swarm(&recovery, matches, (&first, &all_facts[0]), &backup).await?;
    }
    for (successor, facts) in successors.iter_mut().zip(&all_facts) {
        let joining = Joining {
            is_manager: successor.is_manager(),
            is_paused: successor.starts_paused(&plan),
            ..Joining::default()
        };
        let node = add(&remote, &successor.server, facts, joining, &stored).await?;
        swarm_context::record(
            &remote,
            &mut stored,
            &successor.server,
            &node,
            facts.has_firewall(),
        )
        .await?;
        successor.node_id = node.id;
    }
    swarm_context::activate(context, &stored)?;
    recovery.complete(&plan, &successors).await
}

fn print_backup(backup: &SwarmBackup) {
    let images = if backup.has_images {
        ", with their built images"
    } else {
        ""
    };
    println!(
        "The swarm's backup {:.8} is from {}. It has {} services{images}.",
        backup.id,
        recovery::time_and_age(&backup.time),
        backup.services
    );
    println!("All of its nodes count as lost. One that still runs is not let in again.");
}

fn servers_of(matches: &Matches) -> Result<Vec<Server>, CliError> {
    let mut servers = Vec::<Server>::new();
    for url in matches.args() {
        let server = Server::new(url)?;
        if servers.iter().any(|other| other.host() == server.host()) {
            return Err(server.error("it is named twice"));
        }
        servers.push(server);
    }
    Ok(servers)
}

/// Also returns whether an earlier run has restored the swarm. The plan then has only what is left to do.
async fn plan(
    recovery: &Recovery<'_>,
    matches: &Matches,
    first: &Server,
) -> Result<(SwarmBackup, Plan, bool), CliError> {
    first.report("reading the repository");
    let (repository, id) = (matches.text("repository"), matches.text("at"));
    let query = [("from", repository), ("id", id), ("nodesOnly", "1")];
    let backup = recovery.plan(&query).await?.backup.unwrap_or_default();
    if recovery::info(first).await?.swarm.local_node_state == "inactive" {
        let query = [("from", repository), ("id", &backup.id)];
        let plan = recovery.plan(&query).await?;
        return Ok((backup, plan, false));
    }
    let client = &recovery.context.client;
    let swarm = get::<Swarm>(client, "/swarm").await;
    if !swarm.is_ok_and(|swarm| swarm.id == backup.cluster_id) {
        return Err(in_another_swarm(first));
    }
    Ok((backup, recovery.plan(&[]).await?, true))
}

async fn found_swarm(
    recovery: &Recovery<'_>,
    matches: &Matches,
    (server, facts): (&Server, &Facts),
    backup: &SwarmBackup,
) -> Result<(), CliError> {
    server.report("restoring the swarm and its images");
    let own_address = facts.address().filter(|_| !matches.given("listen-addr"));
    let own_address = own_address.map(|it| it.to_string()).unwrap_or_default();
    let query = [
        ("listenAddr", &*listen_addr(matches)?),
        (
            "advertiseAddr",
            matches.given_text("advertise-addr").unwrap_or(&own_address),
        ),
        ("dataPathAddr", matches.text("data-path-addr")),
        ("from", matches.text("repository")),
        ("id", &backup.id),
        ("allLost", "1"),
    ];
    let path = url("/swarm/restore", &query);
    let headers = [(CREDENTIALS_HEADER, recovery.credentials.as_str())];
    let client = &recovery.context.client;
    let restored = client.json_with(Method::POST, &path, None, &headers).await;
    restored.map(drop).map_err(|it| server.error(it.reason()))
}

/// The host names that the servers get. `current` has their names, and whether they are in a swarm. One that is, or that has
/// the name of a lost node, keeps it. The others take the remaining names, those of managers first.
fn assign_names(current: &[(String, bool)], lost: &[LostNode]) -> Vec<String> {
    let is_replaced = |node: &LostNode| node.state == ReplacementState::Replaced;
    let mut free = Vec::from_iter(lost.iter().filter(|node| !is_replaced(node)));
    free.sort_by_key(|node| (node.state, !node.is_manager, &node.hostname));
    let mut free = Vec::from_iter(free.into_iter().map(|node| node.hostname.as_str()));
    let mut take = |name: &str| {
        let was_free = free.contains(&name);
        free.retain(|other| *other != name);
        was_free
            || lost
                .iter()
                .any(|node| is_replaced(node) && node.hostname == name)
    };
    let keeps = Vec::from_iter(
        current
            .iter()
            .map(|(name, is_in_swarm)| take(name) || *is_in_swarm),
    );
    let mut names = Vec::new();
    for ((name, _), keeps) in current.iter().zip(keeps) {
        let new = free
            .first()
            .filter(|_| !keeps)
            .map_or(name.as_str(), |new| new);
        free.retain(|other| *other != new);
        names.push(new.to_owned());
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_keep_a_lost_name_or_take_one_and_a_repetition_changes_none() {
        let lost = [("w", false), ("m2", true), ("m1", true)].map(|(name, is_manager)| LostNode {
            hostname: name.to_owned(),
            is_manager,
            ..LostNode::default()
        });
        let assign = |current: &str| {
            let current = Vec::from_iter(
                current
                    .split(' ')
                    .map(|name| (name.to_owned(), name == "member")),
            );
            assign_names(&current, &lost).join(" ")
        };
        for (current, expected) in [
            ("debian debian debian", "m1 m2 w"),
            ("a m1 b c", "m2 m1 w c"),
            ("w w", "w m1"),
            ("a", "m1"),
            ("member a", "member m1"),
        ] {
            assert_eq!(assign(current), expected);
            assert_eq!(assign(expected), expected);
        }
    }
}
