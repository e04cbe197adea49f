//! Which nodes have which parts of images: nodes get them from each other before they ask a registry.
//!
//! The nodes report what they have ([`holders`]). That is in memory only: they report it again to a new leader. What a
//! task, or a service, needs is in the store ([`needs`]). [`lost_tags`] reports [`tags`] whose content no node has.

mod holders;
mod lost_tags;
mod needs;
mod server;
mod service;
pub mod tags;

pub use service::ImagesLeader;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use skep_manager::local_data::DataMove;
use skep_objects::skep_v1::{AdmitRequest, LastCopiesRequest, LastCopy, PartHolder};
use skep_objects::swarmkit::TaskSpec;
use skep_objects::swarmkit::{Node, node_status::State};
use skep_store::Store;
use skep_store::records::{Record as _, UnreadableRecord};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use holders::{Holders, Part, PartsReport};
use needs::{ImageNames, images_of};

/// How long to wait after an election for nodes that have not reported yet.
const FIRST_REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// What the leader knows of the nodes' images.
#[derive(Debug)]
struct ImageParts {
    store: Store,
    holders: Mutex<Holders>,
    /// Since when this manager leads.
    began: Instant,
    reported: Notify,
}

impl ImageParts {
    /// Knows of no node yet.
    pub fn new(store: Store) -> Arc<Self> {
        Arc::new(Self {
            store,
            holders: Mutex::default(),
            began: Instant::now(),
            reported: Notify::new(),
        })
    }

    fn holders(&self) -> MutexGuard<'_, Holders> {
        self.holders.lock()
    }

    fn report(&self, node: &str, report: PartsReport, session: CancellationToken) {
        self.holders().report(node, report, session);
        self.reported.notify_waiters();
    }

    /// Waits until the nodes have told a new leader what they have: what it does not know of yet would be looked for in
    /// a registry.
    async fn heard_all(&self) {
        let all = async {
            loop {
                let reported = self.reported.notified();
                if self.has_heard_all() {
                    return;
                }
                reported.await;
            }
        };
        if self.began.elapsed() < FIRST_REPORT_TIMEOUT {
            let _ = timeout_at(self.began + FIRST_REPORT_TIMEOUT, all).await;
        }
    }

    fn has_heard_all(&self) -> bool {
        let view = self.store.view();
        let holders = self.holders();
        let is_ready = |node: &Node| {
            let status = node.status.as_ref().map(|status| status.state());
            status == Some(State::Ready) && !node.runs_dockerd()
        };
        let mut ready = view.nodes().filter(|node| is_ready(node));
        ready.all(|node| holders.knows(&node.id))
    }

    /// How a node is reached that has a part.
    fn describe(&self, node: &str) -> Option<PartHolder> {
        let addr = self.holders().address(node)?;
        let view = self.store.view();
        let description = view.node(node)?.description.as_ref();
        Some(PartHolder {
            node_id: node.to_owned(),
            addr: addr.to_string(),
            hostname: description.map_or_else(String::new, |it| it.hostname.clone()),
        })
    }

    /// Whether a node may fetch parts of images. Public parts are open to all nodes of the swarm, the others only to
    /// nodes that need them for a task.
    fn admits(&self, request: &AdmitRequest) -> bool {
        let view = self.store.view();
        if view.node(&request.node_id).is_none() {
            return false;
        }
        let names = ImageNames::new(&request.images);
        let is_needed_by = |spec: &TaskSpec| images_of(spec).any(|image| names.include(&image));
        let mut tasks = view.tasks_by_node(&request.node_id);
        // The target of a move gets the images before it has the tasks.
        let moves = DataMove::all(&view)
            .flatten()
            .filter(|it| it.to == request.node_id);
        let mut arriving = moves.flat_map(|it| it.current_slots(&view));
        request.images.is_empty()
            || arriving.any(|slot| {
                let task = slot.service.spec.as_ref().and_then(|it| it.task.as_deref());
                task.is_some_and(is_needed_by)
            })
            || tasks
                .any(|task| task.wants_to_run() && task.spec.as_deref().is_some_and(is_needed_by))
    }

    /// Those of a node's images that a service needs and no other node has. The node may remove the others, so that of
    /// several nodes that ask at the same time one keeps its copy.
    fn last_copies(
        &self,
        node: &str,
        request: &LastCopiesRequest,
        now: Instant,
    ) -> Result<Vec<LastCopy>, UnreadableRecord> {
        let needed = needs::needed_images(&self.store.view())?;
        let mut holders = self.holders();
        let images = request.images.iter().filter_map(|image| {
            let names = ImageNames::new(&image.names);
            let (service, called) = needed.iter().find(|(_, image)| names.include(image))?;
            let parts: Vec<Part> = names.digests().filter_map(part_of).collect();
            // Other nodes have it by digest only, and the next deployment may look for its tag.
            let loses_tag = image.goes && needed.iter().any(|(_, it)| names.has_local_tag_of(it));
            if !loses_tag && holders.has_other(node, &parts, now) {
                if image.goes {
                    holders.let_go(node, &parts, now);
                }
                return None;
            }
            Some(LastCopy {
                id: image.id.clone(),
                service: service.clone(),
                image: called.clone(),
            })
        });
        Ok(images.collect())
    }
}

/// The bytes of a digest by SHA-256.
fn part_of(digest: &str) -> Option<Part> {
    let hex = digest.strip_prefix("sha256:")?;
    let mut part = Part::default();
    if hex.len() != 2 * part.len() || !hex.is_ascii() {
        return None;
    }
    for (at, byte) in part.iter_mut().enumerate() {
        *byte = u8::from_str_radix(&hex[2 * at..2 * at + 2], 16).ok()?;
    }
    Some(part)
}
