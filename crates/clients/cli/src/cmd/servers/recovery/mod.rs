//! What `node replace` and `swarm restore ssh://` share: the new nodes get the data of the lost ones, and then tasks.
//!
//! A new node is paused until its volumes are restored. Each step looks at what is there first, so a run can be repeated.

mod report;
mod services;
mod successor;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use http::Method;
use serde_json::{Value, json};
use skep_client::{escape, url};
use skep_objects::api::system::Info;
use skep_objects::recovery::{DataSource, Finish, LostVolume, Plan};

pub(super) use self::report::{print_plan, time_and_age};
use self::services::await_services;
pub(super) use self::successor::Successor;
use super::{POLL_PAUSE, Server};
use crate::cmd::objects;
use crate::cmd::repository::{CREDENTIALS_HEADER, follow};
use crate::cmd::typed::{decode, get};
use crate::cmd::versioned::Update;
use crate::context::Context;
use crate::error::{CliError, ErrorCause, cause_of};
use crate::grammar::Matches;

/// For a change that the leader refuses while it is busy with the one before.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Recovery<'a> {
    /// It leads to the swarm's managers.
    pub context: &'a Context,
    /// The header with the client's credentials.
    pub credentials: String,
}

/// What a recovery has left to the operator.
#[derive(Default)]
struct Unfinished {
    lines: Vec<String>,
    /// The services that cannot be expected to run with their data.
    services: BTreeSet<String>,
    /// By lost node, the volumes that a repetition may still restore.
    volumes: BTreeMap<String, BTreeSet<String>>,
    /// The host names of the successors that stay paused.
    paused: BTreeSet<String>,
}

impl Unfinished {
    fn add(&mut self, volume: &LostVolume, why: &str) {
        let services = Vec::from_iter(volume.services.iter().cloned()).join(", ");
        self.lines.push(format!(
            "{} of {services} was not restored: {why}",
            volume.name
        ));
        self.services.extend(volume.services.iter().cloned());
        let of_node = self.volumes.entry(volume.node.clone()).or_default();
        of_node.insert(volume.name.clone());
    }
}

impl Recovery<'_> {
    pub async fn plan(&self, query: &[(&str, &str)]) -> Result<Plan, CliError> {
        let headers = [(CREDENTIALS_HEADER, self.credentials.as_str())];
        let path = url("/swarm/recovery", query);
        match self
            .context
            .client
            .json_with(Method::GET, &path, None, &headers)
            .await
        {
            Err(error) if cause_of(&error) == ErrorCause::NoRoute => Err(CliError::new(
                "this manager runs dockerd, which does not support the replacement of nodes",
            )),
            answer => decode(answer?),
        }
    }

    /// The host name of the node with this name or id, if an earlier run has removed it and has not finished.
    pub async fn hostname_in_progress(&self, name: &str) -> Result<Option<String>, CliError> {
        let mut lost = self.plan(&[("nodesOnly", "1")]).await?.nodes.into_iter();
        let found =
            lost.find(|it| it.hostname == name || it.name == name || it.id.starts_with(name));
        Ok(found.map(|node| node.hostname))
    }

    /// The successors have joined.
    pub async fn complete(&self, plan: &Plan, successors: &[Successor]) -> Result<(), CliError> {
        let mut unfinished = Unfinished::default();
        let mut restored = BTreeMap::new();
        for volume in &plan.volumes {
            let node = successor_of(plan, volume, successors);
            let result = match restored.insert((&volume.name, &node.node_id), &volume.node) {
                Some(_) => Err(CliError::new(format!(
                    "{} has another node's volume of that name",
                    node.hostname
                ))),
                None => self.restore(volume, node).await,
            };
            if let Err(error) = result {
                unfinished.add(volume, error.reason());
                if would_start_empty(plan, volume) && self.is_paused(node).await? {
                    unfinished.paused.insert(node.hostname.clone());
                }
            }
        }
        for volume in &plan.volumes {
            let host = &successor_of(plan, volume, successors).hostname;
            if unfinished.paused.contains(host) {
                unfinished.services.extend(volume.services.iter().cloned());
            }
        }
        unfinished.lines.extend(unfinished.paused.iter().map(|host| {
            format!(
                "{host} stays paused, because a task would start there on an empty volume. To allow that: \
                 skep node update --availability active {host}"
            )
        }));
        let activated = successors.iter().map(|successor| {
            let stays_paused = unfinished.paused.contains(&successor.hostname);
            self.activate(plan, successor, stays_paused)
        });
        futures::future::try_join_all(activated).await?;
        self.promote(plan, successors, &mut unfinished).await;
        for volume in &plan.volumes {
            let lost = plan.nodes.iter().find(|node| node.id == volume.node);
            let Some(slot) = lost.and_then(|node| node.started_without.get(&volume.name)) else {
                continue;
            };
            if !unfinished.services.is_superset(&volume.services) {
                let host = &successor_of(plan, volume, successors).hostname;
                unfinished.lines.push(format!(
                    "{slot} has started elsewhere without {}, and keeps its new data. To use the restored data: \
                     skep service move --no-copy {slot} {host}",
                    volume.name
                ));
            }
        }
        let all = plan.volumes.iter().flat_map(|volume| &volume.services);
        let expected = all.filter(|name| !unfinished.services.contains(*name));
        let stuck = await_services(&self.context.client, expected.cloned().collect()).await?;
        unfinished.lines.extend(stuck);
        // A repetition activates a successor only while its recovery is unfinished.
        let ended = plan.nodes.iter().filter(|_| unfinished.paused.is_empty());
        for lost in ended {
            let finish = Finish {
                is_vacant: successors.iter().all(|it| it.hostname != lost.hostname),
                missing: unfinished.volumes.remove(&lost.id).unwrap_or_default(),
            };
            let path = format!("/swarm/recovery/{}/finish", lost.id);
            self.context.client.post(&path, &json!(finish)).await?;
        }
        if unfinished.lines.is_empty() {
            println!("Done. `skep swarm doctor` checks the swarm.");
            return Ok(());
        }
        Err(CliError::new(format!(
            "the servers are set up, but:\n  {}\nA task whose data is missing waits, and `skep service ps` says how to \
             start it without. This command can be repeated.",
            unfinished.lines.join("\n  ")
        )))
    }

    async fn restore(&self, volume: &LostVolume, node: &Successor) -> Result<(), CliError> {
        let (id, repository, has_secret) = match &volume.source {
            DataSource::Present | DataSource::Replicas { .. } => return Ok(()),
            DataSource::Missing { why, .. } => return Err(CliError::new(why)),
            DataSource::Backup {
                id,
                repository,
                has_secret,
                ..
            } => (id, repository, *has_secret),
        };
        // A node that has just become a manager is opening a new session, and the restore goes through that.
        let version = format!("/nodes/{}/engine/version", node.node_id);
        retry(|| async { self.context.client.get(&version).await.map(drop) }).await?;
        let query = [
            ("node", node.node_id.as_str()),
            ("volume", &volume.name),
            ("from", repository),
            ("moment", id),
            ("ifMissing", "1"),
            ("recovery", "1"),
        ];
        let path = url(
            &format!("/volumes/{}/restore", escape(&local_name(volume))),
            &query,
        );
        // The client's password may be that of another repository.
        let credentials = if has_secret { "" } else { &self.credentials };
        follow(self.context, &path, credentials, false).await?;
        // Only the volume itself proves that the answer was not cut off.
        let path = format!(
            "/nodes/{}/engine/volumes/{}",
            node.node_id,
            escape(&local_name(volume))
        );
        self.context.client.get(&path).await.map(drop)
    }

    async fn is_paused(&self, successor: &Successor) -> Result<bool, CliError> {
        let path = format!("/nodes/{}", successor.node_id);
        let node = self.context.client.get(&path).await?;
        Ok(node["Spec"]["Availability"] == "pause")
    }

    /// What an operator has changed after an earlier run stays.
    async fn activate(
        &self,
        plan: &Plan,
        successor: &Successor,
        stays_paused: bool,
    ) -> Result<(), CliError> {
        if !successor.starts_paused(plan) {
            return Ok(());
        }
        update_node(self.context, &successor.node_id, |spec| {
            if let Some(lost) = &successor.lost {
                spec["Name"] = json!(lost.name);
                spec["Labels"] = json!(lost.labels);
            }
            if !stays_paused {
                spec["Availability"] = "active".into();
            }
        })
        .await
    }

    /// Makes the restored copies the content of replicated volumes, those of one service together.
    async fn promote(&self, plan: &Plan, successors: &[Successor], unfinished: &mut Unfinished) {
        let client = &self.context.client;
        let mut groups = BTreeMap::<_, Vec<&LostVolume>>::new();
        for volume in plan.volumes.iter().filter(|volume| volume.is_replicated) {
            let node = &successor_of(plan, volume, successors).node_id;
            groups
                .entry((volume.services.first(), node))
                .or_default()
                .push(volume);
        }
        for ((service, node), volumes) in groups {
            if service.is_some_and(|service| unfinished.services.contains(service)) {
                continue;
            }
            let restored = volumes
                .iter()
                .filter(|it| matches!(it.source, DataSource::Backup { .. }));
            let names = Vec::from_iter(restored.map(|volume| local_name(volume)));
            let request = json!({"Volumes": names, "Node": node});
            if !names.is_empty()
                && let Err(error) =
                    retry(|| async { client.post("/volumes/promote", &request).await.map(drop) })
                        .await
            {
                volumes
                    .iter()
                    .for_each(|volume| unfinished.add(volume, error.reason()));
                continue;
            }
            for volume in volumes {
                // A volume that had a replica has no such copy, and one that stays does no harm.
                let copy = format!(
                    "/nodes/{node}/engine/volumes/{}",
                    escape(&local_name(volume))
                );
                drop(client.delete(&copy).await);
            }
        }
    }
}

/// The server with the name of the volume's lost node, or else the first.
fn successor_of<'a>(
    plan: &Plan,
    volume: &LostVolume,
    successors: &'a [Successor],
) -> &'a Successor {
    let lost = plan.nodes.iter().find(|node| node.id == volume.node);
    let is_its = |it: &&Successor| lost.is_some_and(|lost| lost.hostname == it.hostname);
    successors.iter().find(is_its).unwrap_or(&successors[0])
}

/// Whether the volume may have a backup, and no task waits for it, as with that of a global service.
fn would_start_empty(plan: &Plan, volume: &LostVolume) -> bool {
    let lost = plan.nodes.iter().find(|node| node.id == volume.node);
    let may_have_backup = match volume.source {
        DataSource::Missing {
            may_have_backup, ..
        } => may_have_backup,
        DataSource::Backup { .. } => true,
        DataSource::Present | DataSource::Replicas { .. } => false,
    };
    may_have_backup && lost.is_some_and(|lost| lost.backed_up.contains(&volume.name))
}

/// The name under which a volume is restored. A replicated one is restored as a local copy first.
fn local_name(volume: &LostVolume) -> String {
    if volume.is_replicated {
        return format!("{}-of-lost-{:.8}", volume.name, volume.node);
    }
    volume.name.clone()
}

/// Waits for a join that an earlier run has begun.
pub(super) async fn info(server: &Server) -> Result<Info, CliError> {
    let deadline = Instant::now() + RETRY_TIMEOUT;
    loop {
        let info: Info = get(&server.client(), "/info").await?;
        if info.swarm.local_node_state != "pending" || Instant::now() > deadline {
            return Ok(info);
        }
        tokio::time::sleep(POLL_PAUSE).await;
    }
}

pub(super) fn confirm(matches: &Matches) -> Result<(), CliError> {
    if matches.flag("yes") || objects::confirm("Continue?")? {
        return Ok(());
    }
    Err(CliError::new(
        "cancelled. To continue without the question, add --yes",
    ))
}

pub(super) async fn update_node(
    context: &Context,
    id: &str,
    change: impl Fn(&mut Value),
) -> Result<(), CliError> {
    let path = format!("/nodes/{id}");
    retry(|| async {
        let read = context.client.get(&path).await?;
        let mut spec = read["Spec"].clone();
        change(&mut spec);
        Update::of(&path, &read)
            .send(context, &spec)
            .await
            .map(drop)
    })
    .await
}

/// Repeats a step that can be repeated, until it succeeds or the time is up.
pub(super) async fn retry<F: Future<Output = Result<(), CliError>>>(
    step: impl Fn() -> F,
) -> Result<(), CliError> {
    let deadline = Instant::now() + RETRY_TIMEOUT;
    loop {
        let result = step().await;
        if result.is_ok() || Instant::now() > deadline {
            return result;
        }
        tokio::time::sleep(POLL_PAUSE).await;
    }
}
