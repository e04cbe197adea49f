//! A build that a client asked for: what controls it, and its history.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::Mutex;
use prost::Message as _;
use skep_buildkit::control::{BuildHistoryRecord, SolveRequest, StatusResponse, Vertex};
use skep_buildkit::rpc;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::status::status_response;
use crate::context::ContextFolder;
use crate::output::BuildOutput;
use crate::progress::ProgressEvent;

/// Progress events that make one message.
const EVENTS_PER_MESSAGE: usize = 256;
/// The output of a finished build is kept up to this size.
const MAX_KEPT_BYTES: usize = 1 << 20;

pub(super) type Outcome = Result<BTreeMap<String, String>, Status>;

#[derive(Debug)]
pub(super) struct Build {
    /// As the client asked for it.
    pub request: SolveRequest,
    /// Ends the build.
    pub cancel: CancellationToken,
    created: SystemTime,
    history: Mutex<BuildHistory>,
    changed: watch::Sender<()>,
    /// What the build's steps led to, where the client drives it.
    pub solved: Mutex<BTreeMap<String, String>>,
    /// Files that the client looks at.
    pub context: Mutex<Option<ContextFolder>>,
    /// What other builds of the client's may begin with, as long as this one runs.
    pub outputs: Mutex<Vec<Arc<BuildOutput>>>,
    /// How the client says that the build ended, where it drives it.
    pub returned: watch::Sender<Option<Result<(), Status>>>,
}

#[derive(Debug, Default)]
struct BuildHistory {
    messages: Vec<Arc<StatusResponse>>,
    message_bytes: usize,
    completed: Option<SystemTime>,
    outcome: Option<Outcome>,
    is_pinned: bool,
}

impl Build {
    pub fn new(request: SolveRequest) -> Self {
        Self {
            request,
            cancel: CancellationToken::new(),
            created: SystemTime::now(),
            history: Mutex::default(),
            changed: watch::Sender::default(),
            solved: Mutex::default(),
            context: Mutex::default(),
            outputs: Mutex::default(),
            returned: watch::Sender::new(None),
        }
    }

    /// Keeps the progress of the build until its sender is gone.
    pub async fn record(self: Arc<Self>, mut events: mpsc::UnboundedReceiver<ProgressEvent>) {
        let mut batch = Vec::new();
        while events.recv_many(&mut batch, EVENTS_PER_MESSAGE).await > 0 {
            self.add(status_response(std::mem::take(&mut batch)));
        }
    }

    fn add(&self, message: StatusResponse) {
        let mut history = self.history.lock();
        history.message_bytes += message.encoded_len();
        history.messages.push(Arc::new(message));
        drop(history);
        self.changed.send_replace(());
    }

    /// The message after the first `known` ones. Waits for it; none when the build has ended.
    pub async fn next(&self, known: usize) -> Option<Arc<StatusResponse>> {
        let mut changed = self.changed.subscribe();
        loop {
            {
                let history = self.history.lock();
                if let Some(message) = history.messages.get(known) {
                    return Some(message.clone());
                }
                if history.outcome.is_some() {
                    return None;
                }
            }
            changed.changed().await.ok()?;
        }
    }

    pub fn finish(&self, outcome: &Outcome) {
        self.context.lock().take();
        self.outputs.lock().clear();
        let mut history = self.history.lock();
        history.completed = Some(SystemTime::now());
        history.outcome = Some(outcome.clone());
        drop(history);
        self.changed.send_replace(());
    }

    /// Forgets the output of programs if it is long. Clients that listen have their own hold on it.
    pub fn trim(&self) {
        let mut history = self.history.lock();
        if history.message_bytes > MAX_KEPT_BYTES {
            history.messages.iter_mut().for_each(|message| {
                let mut kept = StatusResponse::clone(message);
                kept.logs.clear();
                *message = Arc::new(kept);
            });
        }
    }

    pub fn is_finished(&self) -> bool {
        self.history.lock().outcome.is_some()
    }

    pub fn is_pinned(&self) -> bool {
        self.history.lock().is_pinned
    }

    pub fn set_pinned(&self, is_pinned: bool) {
        self.history.lock().is_pinned = is_pinned;
    }

    /// The build as `docker buildx history` lists it.
    pub fn history_record(&self) -> BuildHistoryRecord {
        let history = self.history.lock();
        let mut steps: BTreeMap<&str, &Vertex> = BTreeMap::new();
        for step in history
            .messages
            .iter()
            .flat_map(|message| &message.vertexes)
        {
            steps.insert(&step.digest, step);
        }
        let count = |is: &dyn Fn(&Vertex) -> bool| {
            let number = steps.values().filter(|step| is(step)).count();
            i32::try_from(number).unwrap_or(i32::MAX)
        };
        let warnings = history
            .messages
            .iter()
            .map(|message| message.warnings.len());
        let warnings: usize = warnings.sum();
        let (response, error) = match &history.outcome {
            Some(Ok(response)) => (response.clone(), None),
            Some(Err(status)) => (
                BTreeMap::new(),
                Some(rpc::Status {
                    code: status.code().into(),
                    message: status.message().to_owned(),
                    details: Vec::new(),
                }),
            ),
            None => (BTreeMap::new(), None),
        };
        BuildHistoryRecord {
            r#ref: self.request.r#ref.clone(),
            frontend: self.request.frontend.clone(),
            frontend_attrs: self.request.frontend_attrs.clone(),
            exporters: self.request.exporters.clone(),
            error,
            created_at: Some(self.created.into()),
            completed_at: history.completed.map(Into::into),
            exporter_response: response,
            generation: 1,
            pinned: history.is_pinned,
            num_cached_steps: count(&|step| step.cached),
            num_total_steps: count(&|_| true),
            num_completed_steps: count(&|step| step.completed.is_some()),
            num_warnings: i32::try_from(warnings).unwrap_or(i32::MAX),
        }
    }
}
