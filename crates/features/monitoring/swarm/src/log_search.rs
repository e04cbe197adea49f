//! Asks all nodes for the lines of some services, and merges them by time.
//!
//! The log broker then adds the tasks of the nodes that could not be searched, and follows if that is wanted.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures::{StreamExt as _, stream};
use skep_api::{ApiError, Daemon, Result};
use skep_engine::{BoxStream, LogOptions};
use skep_kept_logs::Query;
use skep_lines::Joiner;
use skep_manager::support::is_down;
use skep_manager::volumes::replicated::host;
use skep_objects::kept_logs::{LogEntry, LogLine, LogTime, UnreachedNode};
use skep_objects::swarmkit::{LogMessage, LogSelector, LogStream, Node};
use skep_objects::timestamp::system_time;
use skep_store::View;
use tokio::sync::mpsc;

use crate::log_mask::{LogMask, MaskedSearch};
use crate::log_subscription::subscribe_logs;
use crate::logged_tasks::LoggedTasks;
use crate::node_logs;

/// Of a search with a pattern.
const MAX_MATCHES: usize = 10_000;
const CONCURRENT_NODES: usize = 32;
/// After an election, the nodes take a moment to connect to the leader.
const CONNECT_TIME: Duration = Duration::from_secs(3);
const CONNECT_RETRY_DELAY: Duration = Duration::from_millis(300);
/// Following begins this much before the search, so that a node whose clock is behind loses no line in between.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(30);

/// A node's answer, after its `Begin`.
struct NodeAnswer {
    node: Arc<Node>,
    entries: BoxStream<LogEntry>,
}

/// Why a search ends before its last line.
enum Stop {
    ClientGone,
    Limit(LogTime),
    Failed(String),
}

struct Merger {
    daemon: Arc<Daemon>,
    query: Query,
    client: mpsc::Sender<LogEntry>,
    tasks: Arc<LoggedTasks>,
    /// For each task, the time of the last line that was sent.
    sent: HashMap<String, LogTime>,
    errors: Vec<String>,
    mask: Option<LogMask>,
    search: Option<MaskedSearch>,
}

/// The entries from `Begin` to `End`. `query` has the ids of the services.
pub async fn search_logs(
    daemon: Arc<Daemon>,
    query: Query,
    masks_secrets: bool,
) -> Result<BoxStream<LogEntry>> {
    let begun = SystemTime::now();
    let view = daemon.swarm.view()?;
    let mask = masks_secrets.then(|| LogMask::of(&view, &query.services));
    let mask = mask.transpose()?;
    let mut for_nodes = query.clone();
    let search = mask.as_ref().and_then(|it| it.take_search(&mut for_nodes));
    let nodes = view.nodes().filter(|node| node.runs_skep());
    let asked = Vec::from_iter(nodes.map(|node| ask(&daemon, node.clone(), &for_nodes)));
    let results: Vec<_> = stream::iter(asked)
        .buffered(CONCURRENT_NODES)
        .collect()
        .await;
    let (mut answers, mut oldest, mut unreached) = (Vec::new(), Vec::new(), Vec::new());
    for result in results {
        match result {
            Ok(Some((answer, its_oldest))) => {
                answers.push(answer);
                oldest.extend(its_oldest);
            }
            Ok(None) => {}
            Err(node) => unreached.push(node),
        }
    }
    let begin = LogEntry::Begin {
        oldest: oldest.into_iter().min(),
        unreached,
    };
    let (client, mut entries) = mpsc::channel(256);
    let merger = Merger {
        tasks: daemon.state()?,
        daemon,
        query,
        client: client.clone(),
        sent: HashMap::new(),
        errors: Vec::new(),
        mask,
        search,
    };
    skep_async::spawn(async move {
        tokio::select! {
            () = merger.run(answers, begun) => {}
            () = client.closed() => {}
        }
    });
    Ok(stream::iter([begin])
        .chain(stream::poll_fn(move |context| entries.poll_recv(context)))
        .boxed())
}

/// With the time of the node's oldest line. `None` if the leader runs dockerd, which connects to no node.
async fn ask(
    daemon: &Daemon,
    node: Arc<Node>,
    query: &Query,
) -> Result<Option<(NodeAnswer, Option<LogTime>)>, UnreachedNode> {
    let unreached = |error: &str| UnreachedNode {
        hostname: host(&node).to_owned(),
        is_down: is_down(&node),
        error: error.to_owned(),
    };
    if is_down(&node) {
        return Err(unreached("it is down"));
    }
    let deadline = tokio::time::Instant::now() + CONNECT_TIME;
    let mut entries = loop {
        match node_logs::request(daemon, &node.id, query).await {
            Ok(entries) => break entries,
            Err(error) if error.message == ApiError::no_route().message => return Ok(None),
            Err(error)
                if error.status == http::StatusCode::SERVICE_UNAVAILABLE
                    && tokio::time::Instant::now() < deadline =>
            {
                tokio::time::sleep(CONNECT_RETRY_DELAY).await;
            }
            Err(error) => return Err(unreached(&error.message)),
        }
    };
    match entries.next().await {
        Some(LogEntry::Begin { oldest, .. }) => Ok(Some((NodeAnswer { node, entries }, oldest))),
        _ => Err(unreached("its answer is cut off")),
    }
}

impl Merger {
    async fn run(mut self, answers: Vec<NodeAnswer>, begun: SystemTime) {
        let resume_at = match self.send_all(answers, begun).await {
            Ok(()) | Err(Stop::ClientGone) => None,
            Err(Stop::Limit(time)) => Some(time),
            Err(Stop::Failed(error)) => {
                self.errors.push(error);
                None
            }
        };
        let error = self.errors.join(", ");
        let _ = self.client.send(LogEntry::End { error, resume_at }).await;
    }

    async fn send_all(&mut self, answers: Vec<NodeAnswer>, begun: SystemTime) -> Result<(), Stop> {
        let searched = BTreeSet::from_iter(answers.iter().map(|answer| answer.node.id.clone()));
        let merged = self.merge(answers).await;
        for line in self
            .search
            .take()
            .into_iter()
            .flat_map(MaskedSearch::finish)
        {
            self.send(line).await?;
        }
        merged?;
        let view = self
            .daemon
            .swarm
            .view()
            .map_err(|error| Stop::Failed(error.to_string()))?;
        let tasks = self
            .query
            .services
            .iter()
            .flat_map(|id| view.tasks_by_service(id));
        let others = tasks.filter(|task| {
            let is_wanted = self.query.task.as_ref().is_none_or(|id| *id == task.id);
            is_wanted && !task.node_id.is_empty() && !searched.contains(task.node_id.as_str())
        });
        let others = LogSelector {
            task_ids: others.map(|task| task.id.clone()).collect(),
            ..LogSelector::default()
        };
        let options = self.query.options.clone();
        let follows = options.follow && options.until.is_none_or(|until| until > SystemTime::now());
        if !others.task_ids.is_empty() {
            match self
                .send_from_broker(
                    others,
                    LogOptions {
                        follow: false,
                        ..options.clone()
                    },
                )
                .await
            {
                // A node that is away may return.
                Err(Stop::Failed(_)) if follows => {}
                result => result?,
            }
        }
        if !follows {
            return Ok(());
        }
        let selector = match self.query.task.clone() {
            Some(id) => LogSelector {
                task_ids: vec![id],
                ..LogSelector::default()
            },
            None => LogSelector {
                service_ids: self.query.services.clone(),
                ..LogSelector::default()
            },
        };
        let start = if options.tail == Some(0) {
            begun
        } else {
            begun - CLOCK_TOLERANCE
        };
        let left = options.until.map_or(Duration::MAX, |until| {
            until.duration_since(SystemTime::now()).unwrap_or_default()
        });
        let rest = LogOptions {
            since: options.since.max(Some(start)),
            tail: None,
            ..options
        };
        tokio::time::timeout(left, self.send_from_broker(selector, rest))
            .await
            .unwrap_or(Ok(()))
    }

    async fn merge(&mut self, mut answers: Vec<NodeAnswer>) -> Result<(), Stop> {
        // Each node's next line. `None` stands for the time at which its own limit has stopped it.
        let mut next = BTreeMap::<usize, Option<LogLine>>::new();
        let mut queue = BinaryHeap::new();
        let mut to_read = Vec::from_iter(0..answers.len());
        let mut count = 0;
        loop {
            for index in to_read.drain(..) {
                if let Some((time, line)) = self.read(&mut answers[index]).await {
                    queue.push(Reverse((time, index)));
                    next.insert(index, line);
                }
            }
            let Some(Reverse((time, index))) = queue.pop() else {
                return Ok(());
            };
            let is_allowed = (self.query.pattern.is_none() || count < MAX_MATCHES)
                && !self.search.as_ref().is_some_and(MaskedSearch::is_exhausted);
            let line = next.remove(&index).flatten().filter(|_| is_allowed);
            let line = self.masked(line.ok_or(Stop::Limit(time))?)?;
            self.sent.insert(line.task.clone(), time);
            let wanted = match &mut self.search {
                Some(search) => search.push(line),
                None => Some(line),
            };
            if let Some(line) = wanted {
                self.send(line).await?;
                count += 1;
            }
            to_read.push(index);
        }
    }

    fn masked(&mut self, mut line: LogLine) -> Result<LogLine, Stop> {
        if let Some(mask) = &mut self.mask {
            let applied = mask.apply(&self.daemon, &mut line);
            applied.map_err(|error| Stop::Failed(error.message))?;
        }
        Ok(line)
    }

    async fn read(&mut self, answer: &mut NodeAnswer) -> Option<(LogTime, Option<LogLine>)> {
        let (error, resume_at) = match answer.entries.next().await {
            // A worker is not trusted to speak for another node or service.
            Some(LogEntry::Line(line)) if self.query.services.contains(&line.service) => {
                let node = answer.node.id.clone();
                return Some((line.time, Some(LogLine { node, ..line })));
            }
            Some(LogEntry::End { error, resume_at }) => (error, resume_at),
            _ => ("its answer is cut off".to_owned(), None),
        };
        if !error.is_empty() {
            self.errors
                .push(format!("node {}: {error}", host(&answer.node)));
        }
        resume_at.map(|time| (time, None))
    }

    /// Leaves out what was sent before.
    async fn send_from_broker(
        &mut self,
        selector: LogSelector,
        options: LogOptions,
    ) -> Result<(), Stop> {
        let failed = |error: ApiError| Stop::Failed(error.message);
        let earlier = self.sent.clone();
        let mut batches = subscribe_logs(self.daemon.swarm.clone(), selector, &options)
            .await
            .map_err(failed)?;
        let mut joiner = Joiner::default();
        let mut result = Ok(());
        while let Some(batch) = batches.next().await {
            let messages = match batch {
                Ok(batch) => batch.messages,
                Err(error) => {
                    result = Err(failed(error));
                    break;
                }
            };
            let view = self.daemon.swarm.view().ok();
            for mut message in messages {
                let part = std::mem::take(&mut message.data);
                let head = head_of(view.as_ref(), message);
                let writer = (head.task.clone(), head.is_stderr);
                if let Some((head, text)) = joiner.push(writer, head, &part) {
                    self.send_if_wanted(head, &text, &earlier).await?;
                }
            }
        }
        for (head, text) in joiner.finish() {
            self.send_if_wanted(head, &text, &earlier).await?;
        }
        result
    }

    async fn send_if_wanted(
        &mut self,
        head: LogLine,
        text: &[u8],
        earlier: &HashMap<String, LogTime>,
    ) -> Result<(), Stop> {
        let is_new = earlier.get(&head.task).is_none_or(|last| head.time > *last);
        // A dockerd does not know the end.
        let is_in_period = self
            .query
            .options
            .until
            .is_none_or(|until| head.time.0 <= until);
        let text = String::from_utf8_lossy(text).into_owned();
        let line = self.masked(LogLine { text, ..head })?;
        let pattern = self.query.pattern.as_ref();
        if !is_new || !is_in_period || pattern.is_some_and(|it| !it.matches(line.text.as_bytes())) {
            return Ok(());
        }
        self.sent.insert(line.task.clone(), line.time);
        self.send(line).await
    }

    async fn send(&self, line: LogLine) -> Result<(), Stop> {
        self.tasks.note(&line);
        self.client
            .send(LogEntry::Line(line))
            .await
            .map_err(|_| Stop::ClientGone)
    }
}

/// The line without its text.
fn head_of(view: Option<&View>, message: LogMessage) -> LogLine {
    let is_stderr = message.stream() == LogStream::Stderr;
    let context = message.context.unwrap_or_default();
    LogLine {
        time: LogTime(system_time(&message.timestamp.unwrap_or_default())),
        slot: view
            .and_then(|view| view.task(&context.task_id))
            .map_or(0, |task| task.slot),
        task_began: None,
        service: context.service_id,
        task: context.task_id,
        node: context.node_id,
        is_stderr,
        text: String::new(),
        attrs: message
            .attrs
            .into_iter()
            .map(|attr| (attr.key, attr.value))
            .collect(),
    }
}
