//! The builds that clients asked for. Finished ones are kept for a while, for `docker buildx history`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use skep_buildkit::control::{BuildHistoryEvent, BuildHistoryEventType, SolveRequest};
use skep_buildkit::pb;
use tokio::sync::{broadcast, watch};
use tonic::Status;

use super::build::{Build, Outcome};
use super::result_graph::result_id;
use crate::output::Inputs;

/// Finished builds that are kept, besides pinned ones.
const MAX_FINISHED_BUILDS: usize = 20;
/// A request about a build may come before the one that begins it.
const BUILD_START_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Builds {
    /// The oldest first.
    known: Mutex<Vec<Arc<Build>>>,
    changed: watch::Sender<()>,
    events: broadcast::Sender<BuildHistoryEvent>,
}

impl Default for Builds {
    fn default() -> Self {
        Self {
            known: Mutex::default(),
            changed: watch::Sender::default(),
            events: broadcast::Sender::new(64),
        }
    }
}

impl Builds {
    pub fn begin(&self, request: SolveRequest) -> Result<Arc<Build>, Status> {
        let mut known = self.known.lock();
        if known
            .iter()
            .any(|build| build.request.r#ref == request.r#ref)
        {
            let text = format!("build {} exists", request.r#ref);
            return Err(Status::already_exists(text));
        }
        let build = Arc::new(Build::new(request));
        known.push(build.clone());
        drop(known);
        self.changed.send_replace(());
        self.publish(BuildHistoryEventType::Started, &build);
        Ok(build)
    }

    /// Makes a build history.
    pub fn finish(&self, build: &Build, outcome: &Outcome) {
        build.finish(outcome);
        build.trim();
        self.publish(BuildHistoryEventType::Complete, build);
        let mut known = self.known.lock();
        let is_old = |build: &Arc<Build>| build.is_finished() && !build.is_pinned();
        while known.iter().filter(|build| is_old(build)).count() > MAX_FINISHED_BUILDS {
            let Some(oldest) = known.iter().position(is_old) else {
                return;
            };
            known.remove(oldest);
        }
    }

    pub fn find(&self, id: &str) -> Option<Arc<Build>> {
        let known = self.known.lock();
        known
            .iter()
            .find(|build| build.request.r#ref == id)
            .cloned()
    }

    /// Results of builds that another is to begin with, by its names for them.
    pub fn inputs(&self, definitions: &BTreeMap<String, pb::Definition>) -> Result<Inputs, Status> {
        let known = self.known.lock().clone();
        let input = |(name, definition): (&String, &pb::Definition)| {
            let id = result_id(definition).ok_or_else(|| {
                let text = format!("{name}: {}", super::request::LLB_NOT_SUPPORTED);
                Status::unimplemented(text)
            })?;
            let mut outputs = known.iter().flat_map(|build| build.outputs.lock().clone());
            let output = outputs.find(|output| output.id == id);
            let output = output.ok_or_else(|| {
                Status::not_found(format!("{name}: the build that created it has finished"))
            })?;
            Ok((name.clone(), output))
        };
        definitions.iter().map(input).collect()
    }

    /// The build of that id, which may be about to begin.
    pub async fn get(&self, id: &str) -> Result<Arc<Build>, Status> {
        let mut changed = self.changed.subscribe();
        let found = async {
            loop {
                if let Some(build) = self.find(id) {
                    return Some(build);
                }
                changed.changed().await.ok()?;
            }
        };
        let found = tokio::time::timeout(BUILD_START_TIMEOUT, found)
            .await
            .ok()
            .flatten();
        found.ok_or_else(|| Status::not_found(format!("no such job {id}")))
    }

    fn publish(&self, kind: BuildHistoryEventType, build: &Build) {
        if !build.request.internal {
            let event = BuildHistoryEvent {
                r#type: kind.into(),
                record: Some(build.history_record()),
            };
            // Usually there is no subscriber.
            let _ = self.events.send(event);
        }
    }

    /// An event for each build, and those that are to come.
    pub fn history(
        &self,
        only_active: bool,
        id: &str,
    ) -> (
        Vec<BuildHistoryEvent>,
        broadcast::Receiver<BuildHistoryEvent>,
    ) {
        let events = self.events.subscribe();
        let known = self.known.lock().clone();
        let listed = known.iter().filter(|build| {
            (id.is_empty() || build.request.r#ref == id)
                && !build.request.internal
                && !(only_active && build.is_finished())
        });
        let events_so_far = listed.map(|build| {
            let kind = match build.is_finished() {
                true => BuildHistoryEventType::Complete,
                false => BuildHistoryEventType::Started,
            };
            BuildHistoryEvent {
                r#type: kind.into(),
                record: Some(build.history_record()),
            }
        });
        (events_so_far.collect(), events)
    }

    /// Keeps a build in the history, or takes it out.
    pub fn update(&self, id: &str, is_pinned: bool, is_deleted: bool) -> Result<(), Status> {
        let mut known = self.known.lock();
        let index = known.iter().position(|build| build.request.r#ref == id);
        let index = index.ok_or_else(|| Status::not_found(format!("no such job {id}")))?;
        if !is_deleted {
            known[index].set_pinned(is_pinned);
            return Ok(());
        }
        if !known[index].is_finished() {
            return Err(Status::failed_precondition(format!(
                "build {id} is running"
            )));
        }
        let build = known.remove(index);
        drop(known);
        self.publish(BuildHistoryEventType::Deleted, &build);
        Ok(())
    }
}
