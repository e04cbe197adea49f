//! Receives the managers' assignments, and reports volumes, paths and the progress of moves.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use skep_agent::ManagerSession;
use skep_async::spawn_blocking;
use skep_objects::volume_moves::{Assignments, MAX_VOLUMES, Phase, Progress, Report};
use skep_rpc::skep_v1::local_data_client::LocalDataClient;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};
use tonic::Status;
use tonic::transport::Channel;

use crate::content::Description;
use crate::context::Context;
use crate::{content, source, target};

const FINDING_RETRY_PAUSE: Duration = Duration::from_secs(2);
/// The managers give up a move whose source is silent.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(30);
/// No event says that a user has linked or mounted the directory of an empty volume.
const LINK_CHECK_INTERVAL: Duration = Duration::from_secs(10);
const REPORT_TIMEOUT: Duration = Duration::from_secs(60);

type Ended = Result<Infallible, Status>;

pub async fn run(context: &Arc<Context>, session: &ManagerSession) -> Ended {
    tokio::select! {
        ended = listen(context, session) => ended,
        ended = report(context, &session.channel) => ended,
        ended = report_findings(context, &session.channel) => ended,
    }
}

async fn send(channel: &Channel, report: Report) -> Result<(), Status> {
    let mut client = LocalDataClient::new(channel.clone());
    let call = client.report(serde_json::to_vec(&report).map_err(internal)?);
    let answer = timeout(REPORT_TIMEOUT, call).await;
    answer
        .map_err(|_| Status::deadline_exceeded("the managers do not answer"))?
        .map(drop)
}

fn internal(error: impl ToString) -> Status {
    Status::internal(error.to_string())
}

async fn listen(context: &Arc<Context>, session: &ManagerSession) -> Ended {
    let mut client = LocalDataClient::new(session.channel.clone());
    let mut stream = client.watch(session.id.clone()).await?.into_inner();
    let (mut asked, mut lookups) = (BTreeSet::new(), JoinSet::new());
    loop {
        let text = tokio::select! {
            text = stream.message() => text?.ok_or_else(|| Status::unavailable("the manager has ended the stream"))?,
            Some(answer) = lookups.join_next() => {
                send(&session.channel, answer.map_err(internal)?).await?;
                continue;
            }
        };
        let assignments: Assignments = serde_json::from_slice(&text).map_err(internal)?;
        asked.retain(|it| assignments.searches.contains_key(it));
        for (search, path) in assignments.searches.clone() {
            // A file server that hangs delays only its own path.
            if asked.insert(search.clone()) {
                lookups.spawn_blocking(move || Report::Path {
                    content: content::of_path(path.as_ref()),
                    search,
                    path,
                });
            }
        }
        apply(context, assignments);
    }
}

fn apply(context: &Arc<Context>, assignments: Assignments) {
    let moves = assignments.moves.clone();
    context.watches.assign(&assignments.watches);
    context.assignments.send_replace(assignments);
    for (id, assignment) in moves {
        let (context, is_source) = (
            Arc::clone(context),
            assignment.from == context.identity.node_id(),
        );
        let is_new = !context.progress.borrow().contains_key(&id);
        match (is_source, assignment.phase == Phase::Failed) {
            (true, false) if is_new => {
                context
                    .progress
                    .send_modify(|all| drop(all.insert(id.clone(), Progress::Preparing)));
                skep_async::spawn(source::run(context, id, assignment));
            }
            (false, true) => drop(spawn_blocking(move || {
                target::withdraw(&context, &id, &assignment)
            })),
            _ => {}
        }
    }
}

async fn describe(
    context: &Arc<Context>,
    names: Option<BTreeSet<String>>,
) -> Result<BTreeMap<String, Option<Description>>, Status> {
    if names.as_ref().is_some_and(BTreeSet::is_empty) {
        return Ok(BTreeMap::new());
    }
    let context = Arc::clone(context);
    let described = spawn_blocking(move || {
        let (volumes, _renaming) = (context.engine.volumes(), context.renaming.lock());
        let names = names.unwrap_or_else(|| volumes.names()).into_iter();
        names
            .map(|name| (name.clone(), content::describe(volumes, &name)))
            .collect()
    });
    described.await.map_err(internal)
}

/// The managers take a volume that is missing from it as vanished, so removals are reported first.
async fn send_inventory(context: &Arc<Context>, channel: &Channel) -> Result<(), Status> {
    let all = describe(context, None).await?;
    let mut removed = Vec::from_iter(context.reported.lock().keys().cloned());
    removed.retain(|name| !all.contains_key(name));
    for name in removed {
        send(channel, change_of(name, None)).await?;
    }
    let present = all
        .into_iter()
        .filter_map(|(name, description)| Some((name, description?)));
    let present = BTreeMap::from_iter(present);
    let mut volumes = BTreeMap::new();
    let mut backup_secrets = BTreeMap::new();
    for (name, description) in present.clone() {
        if let Some(secret) = description.backup_secret {
            backup_secrets.insert(name.clone(), secret);
        }
        volumes.insert(name, description.content);
    }
    let inventory = Report::Inventory {
        addr: context.addr,
        volumes,
        backup_secrets: Some(backup_secrets),
    };
    send(channel, inventory).await?;
    *context.reported.lock() = present;
    Ok(())
}

/// Without a description it says that the volume was removed.
fn change_of(name: String, description: Option<&Description>) -> Report {
    Report::Volume {
        name,
        content: description.map(|own| own.content),
        backup_secret: description.and_then(|own| own.backup_secret.clone()),
    }
}

async fn send_change(
    context: &Arc<Context>,
    channel: &Channel,
    name: String,
    description: Option<Description>,
) -> Result<(), Status> {
    let known = context.reported.lock().get(&name).cloned();
    if known == description {
        return Ok(());
    }
    if description.is_none() && has_lost_directory(context, &name).await? {
        // An empty one has lost nothing, and a user may be replacing it by a link.
        if known.is_some_and(|known| !known.content.is_empty) {
            send_inventory(context, channel).await?;
            recreate_directory(context, name).await?;
        }
        return Ok(());
    }
    send(channel, change_of(name.clone(), description.as_ref())).await?;
    let mut reported = context.reported.lock();
    match description {
        Some(description) => reported.insert(name, description),
        None => reported.remove(&name),
    };
    if reported.len() > MAX_VOLUMES {
        return Err(Status::resource_exhausted(format!(
            "the node has more than {MAX_VOLUMES} named volumes"
        )));
    }
    Ok(())
}

/// Only after the managers know of the loss, so that no task takes the empty volume for its data.
async fn recreate_directory(context: &Context, name: String) -> Result<(), Status> {
    let volumes = context.engine.volumes().clone();
    let recreated = spawn_blocking(move || volumes.recreate_directory(&name)).await;
    recreated.map_err(internal)?.map_err(internal)
}

async fn has_lost_directory(context: &Context, name: &str) -> Result<bool, Status> {
    let volumes = context.engine.volumes().clone();
    let name = name.to_owned();
    let checked = spawn_blocking(move || content::has_lost_directory(&volumes, &name));
    checked.await.map_err(internal)
}

/// A finding is kept until the managers have stored it.
async fn report_findings(context: &Context, channel: &Channel) -> Ended {
    loop {
        let (watch, finding) = context.watches.next_finding().await;
        let report = Report::Watched {
            watch: watch.clone(),
            finding,
        };
        // A leader of an earlier release refuses it, which must not stop the other reports.
        match send(channel, report).await {
            Ok(_) => context.watches.forget_finding(&watch),
            Err(_) => tokio::time::sleep(FINDING_RETRY_PAUSE).await,
        }
    }
}

/// One loop sends both, so that the managers know that a volume is gone when they hear that it is set aside.
async fn report(context: &Arc<Context>, channel: &Channel) -> Ended {
    let (mut changes, mut progress) = (
        context.engine.volumes().changes(),
        context.progress.subscribe(),
    );
    send_inventory(context, channel).await?;
    context.status.succeeded();
    let (mut changed, mut sent) = (BTreeSet::new(), BTreeMap::new());
    let mut heartbeat = Instant::now() + HEARTBEAT_INTERVAL;
    let mut link_check = Instant::now() + LINK_CHECK_INTERVAL;
    loop {
        let moves = progress.borrow_and_update().clone();
        while !changes.is_empty() {
            // After a gap the session's next attempt begins with all volumes.
            changed.insert(changes.try_recv().map_err(internal)?);
        }
        for (name, content) in describe(context, Some(std::mem::take(&mut changed))).await? {
            send_change(context, channel, name, content).await?;
        }
        for (id, progress) in moves.clone() {
            if sent.get(&id) != Some(&progress) {
                send(channel, Report::Move { id, progress }).await?;
            }
        }
        sent = moves;
        tokio::select! {
            name = changes.recv() => drop(changed.insert(name.map_err(internal)?)),
            _ = progress.changed() => {}
            () = sleep_until(link_check) => {
                link_check = Instant::now() + LINK_CHECK_INTERVAL;
                let reported = context.reported.lock();
                let empty = reported.iter().filter(|(_, known)| known.content.is_empty);
                changed.extend(empty.map(|(name, _)| name.clone()));
            }
            () = sleep_until(heartbeat), if !sent.is_empty() => {
                heartbeat = Instant::now() + HEARTBEAT_INTERVAL;
                sent.clear();
            }
        }
    }
}
