//! The source of a move: it copies the volumes in rounds, and sets them aside after the commit.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

use skep_async::spawn_blocking;
use skep_engine::VolumeContent;
use skep_objects::api::volume::VolumeCreate;
use skep_objects::local_data::storage::Storage;
use skep_objects::volume_moves::{MoveAssignment, Phase, Progress};
use skep_rpc::{BlockingLink, NodeProtocol};
use skep_tree_sync::{Sender, size_of_tree};
use tokio_util::sync::CancellationToken;
use tracing::info;

use crate::content::storage_of;
use crate::context::{Context, USER};
use crate::protocol::{Answer, Failure, Offer, STEP_TIMEOUT, Step};

/// The tasks stop after a round this short, or after one that was not clearly shorter than the one before.
const SHORT_ROUND: Duration = Duration::from_secs(1);
/// Between rounds while the move waits for a job or a backup.
const ROUND_INTERVAL: Duration = Duration::from_secs(10);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// How long the engine may take to release the volumes of tasks that have stopped.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);
const SET_ASIDE_RETRY: Duration = Duration::from_secs(5);
const TASK_LABEL: &str = "com.docker.swarm.task.id";

/// Does this node's part of one attempt, until the managers end that.
pub async fn run(context: Arc<Context>, id: String, assignment: MoveAssignment) {
    let stop = context.stop.child_token();
    let _cancel = stop.clone().drop_guard();
    tokio::select! {
        () = stop.cancelled() => {}
        () = context.reaches(&id, |it| it == Phase::Failed) => {}
        () = work(&context, &id, assignment, stop.clone()) => {}
    }
    context.progress.send_modify(|all| drop(all.remove(&id)));
}

async fn work(
    context: &Arc<Context>,
    id: &str,
    assignment: MoveAssignment,
    stop: CancellationToken,
) {
    let (own, own_id, volumes) = (
        Arc::clone(context),
        id.to_owned(),
        assignment.volumes.clone(),
    );
    let copied = spawn_blocking(move || match assignment.phase {
        Phase::Copying => copy(&own, &own_id, &assignment, stop),
        Phase::Committed => Ok(()),
        _ => Err("the daemon of the source has restarted".into()),
    });
    let outcome = copied.await.unwrap_or_else(|error| Err(error.into()));
    context.set_progress(
        id,
        outcome.map_or_else(
            |it| Progress::Failed(it.to_string()),
            |()| Progress::Installed,
        ),
    );
    context.reaches(id, |it| it == Phase::Committed).await;
    for name in volumes {
        let mut problem = None;
        while let Err(error) = set_aside(context, id, &name).await {
            problem.get_or_insert_with(|| {
                context.status.degrade(format!(
                    "the old copy of a moved volume keeps its name: {error}"
                ))
            });
            tokio::time::sleep(SET_ASIDE_RETRY).await;
        }
    }
    context.set_progress(id, Progress::SetAside);
    std::future::pending().await
}

async fn set_aside(context: &Context, id: &str, name: &str) -> Result<(), Failure> {
    let (volumes, id, name) = (
        context.engine.volumes().clone(),
        id.to_owned(),
        name.to_owned(),
    );
    if volumes.stored(&name).is_some() {
        let aside = spawn_blocking(move || volumes.set_aside(&name, &id)).await??;
        info!(volume.name = aside, "old copy of a moved volume set aside");
    }
    Ok(())
}

/// Counts the bytes on their way to the target.
struct Transfer<'a> {
    context: &'a Context,
    id: &'a str,
    link: BlockingLink,
    /// Of the first round, which is the one that shows its progress.
    sent_bytes: u64,
    total_bytes: u64,
    reported: Option<Instant>,
}

fn copy(
    context: &Context,
    id: &str,
    assignment: &MoveAssignment,
    stop: CancellationToken,
) -> Result<(), Failure> {
    let runtime = &context.runtime;
    let turn = runtime.block_on(stop.run_until_cancelled(context.copies.acquire()));
    let turn = turn.ok_or("the move was cancelled")??;
    refuse_other_containers(context, assignment)?;
    let (offer, contents) = offer(context, id, assignment)?;
    let mut senders: Vec<_> = contents.iter().map(|it| Sender::new(it.path())).collect();
    let target = (&*assignment.to, assignment.target_addr);
    let mut transfer = Transfer {
        context,
        id,
        link: BlockingLink::connect(
            target,
            NodeProtocol::Move,
            &context.identity,
            runtime.clone(),
            stop.clone(),
        )?,
        sent_bytes: 0,
        total_bytes: offer.volumes.iter().map(|it| it.1).sum(),
        reported: Some(Instant::now()),
    };
    transfer.link.timeout = STEP_TIMEOUT;
    transfer.link.send(&offer)?;
    transfer.link.receive::<Answer>()??;
    let (mut before, mut last) = (Duration::MAX, transfer.round(&mut senders)?);
    transfer.reported = None;
    while last > SHORT_ROUND && last < before / 4 * 3 {
        (before, last) = (last, transfer.round(&mut senders)?);
    }
    drop(turn);
    loop {
        let has_backup = refuse_other_containers(context, assignment)?;
        if !has_backup {
            context.set_progress(id, Progress::Synced);
        }
        if wait(
            context,
            &stop,
            ROUND_INTERVAL,
            context.reaches(id, |it| it == Phase::Finishing),
        ) {
            break;
        }
        transfer.round(&mut senders)?;
    }
    let mut releases = context.engine.volumes().users_leaving();
    let released = async {
        while users(context, assignment).next().is_some() && releases.changed().await.is_ok() {}
    };
    wait(context, &stop, RELEASE_TIMEOUT, released);
    require_unused(context, assignment)?;
    transfer.round(&mut senders)?;
    require_unused(context, assignment)?;
    let exists = |name: &&String| context.engine.volumes().stored(name).is_some();
    if assignment.volumes.iter().filter(exists).count() != senders.len() {
        return Err("a volume was created during the move".into());
    }
    transfer.link.send(&Step::Install)?;
    Ok(transfer.link.receive::<Answer>()??)
}

/// Returns whether the event has come in time.
fn wait(context: &Context, stop: &CancellationToken, limit: Duration, event: impl Future) -> bool {
    let event = async { tokio::time::timeout(limit, event).await.is_ok() };
    context.runtime.block_on(stop.run_until_cancelled(event)) == Some(true)
}

/// A volume that no task has created yet is left out.
fn offer(
    context: &Context,
    id: &str,
    assignment: &MoveAssignment,
) -> Result<(Offer, Vec<VolumeContent>), Failure> {
    let (volumes, mut contents) = (context.engine.volumes(), Vec::new());
    let mut offer = Offer {
        id: id.to_owned(),
        volumes: Vec::new(),
        identities: BTreeMap::new(),
    };
    for volume in assignment
        .volumes
        .iter()
        .filter_map(|it| volumes.stored(it))
    {
        if storage_of(&volume) != Storage::Volume {
            // The managers have an older report, from before it was linked or mounted.
            volumes.note_change(&volume.name);
            return Err(format!("volume {} is not in skep's own directory", volume.name).into());
        }
        let content = volumes.open_content(&volume.name, &format!("{USER}-{id}"))?;
        if let Some(identity) = volumes.identity(&volume.name) {
            offer.identities.insert(volume.name.clone(), identity);
        }
        let spec = VolumeCreate {
            name: volume.name,
            driver: volume.driver,
            driver_opts: volume.options,
            labels: volume.labels,
            cluster_volume_spec: None,
        };
        offer.volumes.push((spec, size_of_tree(content.path())?));
        contents.push(content);
    }
    Ok((offer, contents))
}

/// The volumes that are mounted for others, with those users.
fn users<'a>(
    context: &'a Context,
    assignment: &'a MoveAssignment,
) -> impl Iterator<Item = (&'a String, String)> {
    let of = |name: &'a String| {
        context
            .engine
            .volumes()
            .users_of(name)
            .into_iter()
            .map(move |it| (name, it))
    };
    assignment
        .volumes
        .iter()
        .flat_map(of)
        .filter(|(_, user)| !user.starts_with(USER))
}

/// The managers stop only tasks. Returns whether there is a user that ends by itself, such as a backup.
fn refuse_other_containers(
    context: &Context,
    assignment: &MoveAssignment,
) -> Result<bool, Failure> {
    let mut has_backup = false;
    for (volume, user) in users(context, assignment) {
        let Ok(container) = context
            .runtime
            .block_on(context.engine.inspect(&user, false))
        else {
            has_backup = true;
            continue;
        };
        if !container
            .config
            .labels
            .is_some_and(|it| it.contains_key(TASK_LABEL))
        {
            let name = container.name.trim_start_matches('/');
            return Err(format!("the container {name} also uses volume {volume}").into());
        }
    }
    Ok(has_backup)
}

fn require_unused(context: &Context, assignment: &MoveAssignment) -> Result<(), Failure> {
    match users(context, assignment).next() {
        Some((volume, user)) => {
            Err(format!("volume {volume} is still in use by {user:.12}").into())
        }
        None => Ok(()),
    }
}

impl Transfer<'_> {
    /// Returns how long it took until the target had all changes on its disk.
    fn round(&mut self, senders: &mut [Sender]) -> Result<Duration, Failure> {
        let begun = Instant::now();
        for (position, sender) in senders.iter_mut().enumerate() {
            self.link.send(&Step::Round(position))?;
            if let Err(error) = sender.round(self) {
                // The target may have said why it has closed the connection.
                self.link.timeout = SHORT_ROUND;
                self.link.receive::<Answer>().unwrap_or(Ok(()))?;
                return Err(error.into());
            }
            self.link.receive::<Answer>()??;
        }
        match self.link.stop.is_cancelled() {
            true => Err("the move was cancelled".into()),
            false => Ok(begun.elapsed()),
        }
    }
}

impl Write for Transfer<'_> {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.link.write_all(data)?;
        let is_first = self.sent_bytes == 0;
        self.sent_bytes += data.len() as u64;
        if let Some(reported) = self
            .reported
            .as_mut()
            .filter(|it| is_first || it.elapsed() >= PROGRESS_INTERVAL)
        {
            *reported = Instant::now();
            let (sent_bytes, total_bytes) = (self.sent_bytes, self.total_bytes);
            self.context.set_progress(
                self.id,
                Progress::Copying {
                    sent_bytes,
                    total_bytes,
                },
            );
        }
        Ok(data.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.link.flush()
    }
}
