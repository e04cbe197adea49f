//! The target of a move: it receives each volume under a temporary name, and renames it at the end.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use skep_async::spawn_blocking;
use skep_engine::VolumeContent;
use skep_engine::volume::DRIVER;
use skep_files::reserve::Space;
use skep_objects::INCOMING_LABEL;
use skep_objects::api::volume::VolumeCreate;
use skep_objects::ids::new_id;
use skep_objects::local_data::storage::Storage;
use skep_objects::volume_moves::{MoveAssignment, Phase};
use skep_rpc::{BlockingLink, NodeStream};
use skep_tree_sync::Receiver;
use tokio::time::timeout;
use tracing::{info, warn};

use crate::content::{has_label, storage_of};
use crate::context::{Context, USER};
use crate::protocol::{Answer, Failure, Offer, STEP_TIMEOUT, Step};

/// How much later than the source this node may hear of a move.
const ASSIGNMENT_TIMEOUT: Duration = Duration::from_secs(15);
const PREFIX: &str = "incoming-";

/// An incomplete copy. Dropping it removes that, and blocks.
struct Incoming<'a> {
    context: &'a Context,
    name: String,
    open: Option<(Receiver, VolumeContent)>,
}

/// Serves the connection of `source`.
pub async fn serve(context: Arc<Context>, stream: NodeStream, source: String) {
    let stop = context.stop.child_token();
    let _cancel = stop.clone().drop_guard();
    let mut link = BlockingLink::new(stream, context.runtime.clone(), stop);
    let Ok((Ok(offer), mut link)) = spawn_blocking(move || (link.receive::<Offer>(), link)).await
    else {
        return;
    };
    let (own, id) = (Arc::clone(&context), offer.id.clone());
    let is_known = timeout(
        ASSIGNMENT_TIMEOUT,
        context.reaches(&id, |it| it != Phase::Failed),
    )
    .await
    .is_ok();
    let work = spawn_blocking(move || {
        let outcome: Answer =
            receive(&own, &source, &offer, &mut link).map_err(|it| it.to_string());
        // The source also reports a broken connection.
        let _ = link.send(&outcome);
    });
    tokio::select! {
        _ = work => {}
        () = context.reaches(&id, |it| it == Phase::Failed), if is_known => {}
    }
}

fn receive(
    context: &Context,
    source: &str,
    offer: &Offer,
    link: &mut BlockingLink,
) -> Result<(), Failure> {
    let assignment = context.active(&offer.id).filter(|it| {
        let is_plain = |spec: &VolumeCreate| {
            spec.driver == DRIVER || spec.driver == "local" && spec.driver_opts.is_none()
        };
        let is_assigned =
            |(spec, _): &(VolumeCreate, u64)| it.volumes.contains(&spec.name) && is_plain(spec);
        it.from == source
            && it.phase != Phase::Committed
            && offer.volumes.len() <= it.volumes.len()
            && offer.volumes.iter().all(is_assigned)
    });
    let assignment = assignment.ok_or("the managers have not assigned this move to the target")?;
    let prepared = async { timeout(STEP_TIMEOUT, prepare(context, &assignment)).await };
    context
        .runtime
        .block_on(link.stop.run_until_cancelled(prepared))
        .ok_or("the move was cancelled")???;
    let copies = offer
        .volumes
        .iter()
        .map(|(spec, _)| Incoming::create(context, spec, offer));
    let mut copies = copies.collect::<Result<Vec<_>, _>>()?;
    link.timeout = STEP_TIMEOUT;
    loop {
        link.send(&Answer::Ok(()))?;
        let Step::Round(position) = link.receive()? else {
            return install(context, offer, copies);
        };
        let open = copies.get_mut(position).and_then(|it| it.open.as_mut());
        open.ok_or("no such volume was offered")?.0.round(link)?;
    }
}

/// Fails for whatever would keep the tasks from starting here, while they still run on the source.
async fn prepare(context: &Context, assignment: &MoveAssignment) -> Result<(), Failure> {
    let volumes = context.engine.volumes();
    for own in assignment
        .volumes
        .iter()
        .filter_map(|it| volumes.stored(it))
    {
        if storage_of(&own) != Storage::Volume || !volumes.users_of(&own.name).is_empty() {
            volumes.note_change(&own.name);
            return Err(format!(
                "the target has its own volume {}, which is in use or not in skep's own directory",
                own.name
            )
            .into());
        }
    }
    if let Some(path) = assignment.paths.iter().find(|it| !Path::new(it).exists()) {
        return Err(format!("the target lacks {path}, and bind mounts are not copied").into());
    }
    for (image, auth) in &assignment.images {
        let pulled = context.executor.provide_image(image, auth).await;
        pulled.map_err(|error| format!("the target cannot get the image {image}: {error}"))?;
    }
    Ok(())
}

fn install(context: &Context, offer: &Offer, copies: Vec<Incoming<'_>>) -> Result<(), Failure> {
    let (volumes, _renaming) = (context.engine.volumes(), context.renaming.lock());
    // A later attempt may have installed its own copy by now.
    let assignment = context
        .active(&offer.id)
        .filter(|it| it.phase != Phase::Committed);
    assignment.ok_or("the move was cancelled")?;
    for (mut copy, (spec, _)) in copies.into_iter().zip(&offer.volumes) {
        copy.open = None;
        if let Some(identity) = offer.identities.get(&spec.name) {
            volumes.set_identity(&copy.name, identity)?;
        }
        if volumes.stored(&spec.name).is_some() {
            let aside = volumes.set_aside(&spec.name, &offer.id)?;
            info!(
                volume.name = aside,
                "volume set aside, because one of the same name has moved here"
            );
        }
        volumes.rename(&copy.name, &spec.name, spec.labels.clone(), &offer.id)?;
    }
    Ok(())
}

/// Sets aside what a move has installed here before it failed. The source's volumes are in use again. Blocks.
pub fn withdraw(context: &Context, id: &str, assignment: &MoveAssignment) {
    let (volumes, _renaming) = (context.engine.volumes(), context.renaming.lock());
    for name in assignment
        .volumes
        .iter()
        .filter(|it| volumes.origin(it).as_deref() == Some(id))
    {
        if let Err(error) = volumes.set_aside(name, id) {
            warn!(volume.name = name, %error, "setting aside the copy of a failed move failed");
        }
    }
}

/// Removes, in the background, the incomplete copies that a crash has left.
pub fn remove_leftovers(context: &Arc<Context>) {
    let (context, volumes) = (Arc::clone(context), context.engine.volumes());
    let mut names = volumes.names();
    names.retain(|it| {
        it.starts_with(PREFIX)
            && volumes
                .stored(it)
                .is_some_and(|it| has_label(&it, INCOMING_LABEL))
    });
    if !names.is_empty() {
        spawn_blocking(move || names.iter().for_each(|it| remove(&context, it)));
    }
}

fn remove(context: &Context, name: &str) {
    let volumes = context.engine.volumes();
    if volumes.stored(name).is_some()
        && let Err(error) = context.runtime.block_on(volumes.remove(name, true))
    {
        warn!(volume.name = name, %error, "removing the incomplete copy of a volume failed");
    }
}

impl<'a> Incoming<'a> {
    fn create(context: &'a Context, spec: &VolumeCreate, offer: &Offer) -> Result<Self, Failure> {
        let volumes = context.engine.volumes();
        let mut copy = Self {
            context,
            name: format!("{PREFIX}{}", new_id()),
            open: None,
        };
        context.runtime.block_on(volumes.create(VolumeCreate {
            name: copy.name.clone(),
            labels: Some([(INCOMING_LABEL.to_owned(), offer.id.clone())].into()),
            ..spec.clone()
        }))?;
        let content = volumes.open_content(&copy.name, USER)?;
        // The space of a volume with a size is reserved already.
        let unreserved = offer.volumes.iter().filter(|(spec, _)| {
            spec.driver_opts
                .as_ref()
                .is_none_or(|it| !it.contains_key("size"))
        });
        let needed = unreserved
            .map(|(_, bytes)| *bytes)
            .fold(0, u64::saturating_add);
        let space = Space::of(content.path().parent().unwrap_or(content.path()))?;
        let checked = space.check(needed);
        checked.map_err(|refusal| format!("the target has {refusal}"))?;
        copy.open = Some((Receiver::new(content.path())?, content));
        Ok(copy)
    }
}

impl Drop for Incoming<'_> {
    fn drop(&mut self) {
        self.open = None;
        remove(self.context, &self.name);
    }
}
