//! Removes previews whose time has ended, with the volumes that they have created.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::json;
use skep_api::Program;
use skep_async_trait::async_trait;
use skep_client::{CliError, Client, escape, url};
use skep_manager::local_data::hostname;
use skep_manager::support::{Clock, ControlError, remove_service};
use skep_manager::{Diagnostics, LeaderService, ReadHooks, Term, WriteHooks};
use skep_objects::PREVIEW_LABEL;
use skep_objects::labels::STACK;
use skep_objects::problems::{Problem, Subject};
use skep_objects::swarmkit::RemoveServiceRequest;
use skep_releases::preview::Preview;
use skep_releases::services_of;
use skep_releases::triggers::{GitStack, record_name, record_of};
use skep_store::records::{NamedRecord as _, Record as _, UnreadableRecord};
use skep_store::{Tx, UpdateError, View};
use skep_supervisor::{ServiceError, StatusHandle};
use tokio::time::{Instant, timeout};

use crate::lifetime::{self, Step};

/// No event reports that the last container of a volume is gone. The pause grows with the time since the expiry.
const RETRY_SECONDS: std::ops::RangeInclusive<i64> = 2..=60;
/// Expiries are times of day, and no event reports that the clock was set.
const MAX_PAUSE_SECONDS: i64 = 600;
const LASTING_ERROR_SECONDS: i64 = 600;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// For each stack, its record and since when this leader has seen it unchanged.
type Watched = BTreeMap<String, (Preview, Instant)>;

/// The leader's service.
#[derive(Debug)]
pub struct Previews {
    program: Arc<dyn Program>,
    /// The lasting errors, by stack.
    errors: Mutex<BTreeMap<String, String>>,
}

impl Previews {
    pub fn new(program: Arc<dyn Program>) -> Self {
        Self {
            program,
            errors: Mutex::default(),
        }
    }

    /// Returns the seconds until the next step or retry.
    async fn remove_expired(&self, term: &Term, watched: &Watched) -> i64 {
        let now = Clock::of(&term.store).now().timestamp().seconds;
        let mut pause = MAX_PAUSE_SECONDS;
        let mut errors = BTreeMap::new();
        for (preview, since) in watched.values() {
            let watched_seconds = u32::try_from(since.elapsed().as_secs()).unwrap_or(u32::MAX);
            match lifetime::step(preview, watched_seconds, now) {
                Step::Wait { seconds } => pause = pause.min(seconds),
                Step::StoreCount { counted_seconds } => {
                    // The changed record ends the pause. After a failure, the next count includes this one.
                    let stored = term
                        .store
                        .update(|tx| store_count(tx, preview, counted_seconds));
                    if stored.await.is_err() {
                        pause = pause.min(*RETRY_SECONDS.start());
                    }
                }
                Step::Remove { overdue_seconds } => {
                    if let Err(error) = self.remove(term, preview).await {
                        let retry = overdue_seconds / 4;
                        pause =
                            pause.min(retry.clamp(*RETRY_SECONDS.start(), *RETRY_SECONDS.end()));
                        if overdue_seconds >= LASTING_ERROR_SECONDS {
                            errors.insert(preview.stack.clone(), error);
                        }
                    }
                }
            }
        }
        *self.errors.lock() = errors;
        pause
    }

    async fn remove(&self, term: &Term, preview: &Preview) -> Result<(), String> {
        let text = |error: UpdateError<ControlError>| error.to_string();
        let removed = term
            .store
            .update(|tx| remove_services(tx, term, preview))
            .await
            .map_err(text)?;
        if removed > 0 {
            self.program
                .audit(
                    format!("removed the expired preview {}", preview.stack),
                    "done".to_owned(),
                )
                .await;
        }
        let client = self.program.client().map_err(|error| error.message)?;
        let remover = Remover {
            client,
            term,
            preview,
        };
        let mut results = Vec::new();
        for kind in ["secrets", "configs", "networks"] {
            results.push(
                remover
                    .remove_all("", kind, &format!("{STACK}={}", preview.stack))
                    .await,
            );
        }
        for (id, hostname) in node_names(&term.store.view()) {
            let removed = remover
                .remove_all(
                    &format!("/nodes/{id}/engine"),
                    "volumes",
                    &format!("{PREVIEW_LABEL}={}", preview.id),
                )
                .await;
            results.push(removed.map_err(|why| format!("node {hostname}: {why}")));
        }
        results.into_iter().collect::<Result<(), String>>()?;
        let forget = |tx: &mut Tx| {
            if is_current(tx, preview) {
                preview.remove(tx)?;
            }
            Ok(())
        };
        term.store.update(forget).await.map_err(text)
    }
}

/// Removes the objects of one expired preview through the API.
struct Remover<'a> {
    client: Client,
    term: &'a Term,
    preview: &'a Preview,
}

impl Remover<'_> {
    /// `engine` is the path of another node's API, or empty.
    async fn remove_all(&self, engine: &str, kind: &str, label: &str) -> Result<(), String> {
        let filter = json!({"label": [label]}).to_string();
        let listed = in_time(
            self.client
                .get(&url(&format!("{engine}/{kind}"), &[("filters", &filter)])),
        )
        .await;
        let listed = listed.map_err(|error| error.reason().to_owned())?;
        let mut result = Ok(());
        for object in listed
            .as_array()
            .or(listed["Volumes"].as_array())
            .into_iter()
            .flatten()
        {
            // A deployment may have taken the name since.
            let view = self.term.store.view();
            if !is_current(&view, self.preview)
                || services_of(&view, &self.preview.stack).next().is_some()
            {
                return Err("it was deployed again".to_owned());
            }
            drop(view);
            let id = ["ID", "Id", "Name"]
                .into_iter()
                .find_map(|key| object[key].as_str())
                .unwrap_or_default();
            if kind == "volumes" && self.preview.spares(id) {
                continue;
            }
            match in_time(
                self.client
                    .delete(&format!("{engine}/{kind}/{}", escape(id))),
            )
            .await
            {
                Err(error) if !error.is_not_found() => result = Err(error.reason().to_owned()),
                _ => {}
            }
        }
        result
    }
}

#[async_trait]
impl LeaderService for Previews {
    fn name(&self) -> &'static str {
        "previews"
    }

    async fn run(&self, term: &Term, status: &StatusHandle) -> Result<(), ServiceError> {
        status.succeeded();
        let work = async {
            let mut watched = Watched::new();
            loop {
                let (view, mut watch) = term.store.watch();
                watched = watch_previews(&view, &watched);
                drop(view);
                let pause = self.remove_expired(term, &watched).await;
                let change = async {
                    while Preview::name_in(&watch.recv().await?).is_none() {}
                    Some(())
                };
                if timeout(Duration::from_secs(pause.unsigned_abs()), change).await == Ok(None) {
                    return;
                }
            }
        };
        term.stop.run_until_cancelled(work).await;
        Ok(())
    }

    fn end_term(&self) {
        self.errors.lock().clear();
    }
}

impl WriteHooks for Previews {}

impl ReadHooks for Previews {}

impl Diagnostics for Previews {
    fn leader_problems(&self) -> Vec<Problem> {
        let problem = |(stack, why): (&String, &String)| Problem {
            check: "services".to_owned(),
            source: "preview".to_owned(),
            text: format!("The expired preview {stack} is not completely removed"),
            why: why.clone(),
            advice: "the leader tries again every minute".to_owned(),
            about: vec![Subject::new("stacks", stack, stack)],
            ..Problem::default()
        };
        self.errors.lock().iter().map(problem).collect()
    }

    fn unreadable_records(&self, view: &View) -> Vec<UnreadableRecord> {
        Preview::unreadable(view)
    }
}

/// The doctor reports the records that cannot be read.
fn watch_previews(view: &View, before: &Watched) -> Watched {
    let mut watched = Watched::new();
    for preview in Preview::all(view).flatten() {
        let unchanged = before
            .get(&preview.stack)
            .filter(|(seen, _)| *seen == preview);
        let since = unchanged.map_or_else(Instant::now, |(_, since)| *since);
        watched.insert(preview.stack.clone(), (preview, since));
    }
    watched
}

fn store_count(tx: &mut Tx, preview: &Preview, counted_seconds: u32) -> Result<(), ControlError> {
    if is_current(tx, preview) {
        let mut counted = preview.clone();
        counted.counted_seconds = Some(counted_seconds);
        counted.put(tx)?;
    }
    Ok(())
}

/// The id and the hostname of each node.
fn node_names(view: &View) -> Vec<(String, String)> {
    view.nodes()
        .map(|node| (node.id.clone(), hostname(view, &node.id).to_owned()))
        .collect()
}

/// False if a deployment has renewed or replaced it.
fn is_current(view: &View, preview: &Preview) -> bool {
    record_of::<Preview>(view, &preview.stack).is_ok_and(|stored| stored.as_ref() == Some(preview))
}

/// Returns how many it has removed.
fn remove_services(tx: &mut Tx, term: &Term, preview: &Preview) -> Result<usize, ControlError> {
    if !is_current(tx, preview) {
        return Ok(0);
    }
    let ids = Vec::from_iter(services_of(tx, &preview.stack).map(|service| service.id.clone()));
    for service_id in ids.clone() {
        remove_service(tx, &term.services, &RemoveServiceRequest { service_id })?;
    }
    GitStack::remove_named(tx, &record_name::<GitStack>(&preview.stack))?;
    Ok(ids.len())
}

async fn in_time<T>(request: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
    timeout(REQUEST_TIMEOUT, request)
        .await
        .unwrap_or_else(|_| Err(CliError::new("it does not answer")))
}
