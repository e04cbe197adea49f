//! Searches the kept logs and the containers' logs of a node, and merges the lines by time.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use futures::{Stream, StreamExt as _, stream};
use skep_engine::log_handover::LogOwner;
use skep_engine::{Engine, Filters, ListOptions, LogOptions, LogRecord, StreamKind};
use skep_lines::{MAX_ENTRY_BYTES, MAX_LINE_BYTES};
use skep_objects::kept_logs::{LogEntry, LogLine, LogTime};
use skep_objects::labels::{SERVICE_ID, TASK_ID};
use skep_supervisor::ServiceError;

use crate::archive::Archive;
use crate::cursor::{ContainerLog, Cursor, Filter, Source};
use crate::pattern::Pattern;

/// How long a search with a pattern may read. Time that it waits for its client does not count.
const TIME_LIMIT: Duration = Duration::from_secs(60);
/// How long it reads before it gives its thread back, and notices that the client is gone.
const TURN: Duration = Duration::from_millis(100);
const MAX_LINES_PER_TURN: usize = 512;
const MAX_BYTES_PER_TURN: usize = 4 << 20;
const MAX_ENTRIES_PER_LINE: usize = MAX_LINE_BYTES / MAX_ENTRY_BYTES + 1;
/// A line has the time of its last part. Its first part may be so much older.
const LINE_DURATION: Duration = Duration::from_secs(5);

#[derive(Debug, Clone)]
pub struct Query {
    /// Ids.
    pub services: Vec<String>,
    pub task: Option<String>,
    /// `tail` counts for each task, and `follow` is ignored.
    pub options: LogOptions,
    pub pattern: Option<Pattern>,
}

/// The log of a container that exists. It is opened before the segments are listed, so that no line is in neither.
pub(crate) struct OpenContainer {
    pub owner: LogOwner,
    /// The time of its first line in the period.
    pub first: SystemTime,
    pub log: ContainerLog,
    /// The same lines again, to count them for `tail`.
    pub for_counting: Option<ContainerLog>,
}

pub(crate) struct Search {
    filter: Filter,
    cursors: Vec<Cursor>,
    /// The cursors that have not ended, by their next time. Of two with the same time, the one with the earlier lines comes first.
    queue: BinaryHeap<Reverse<(SystemTime, usize)>>,
    /// The time of each task's oldest line.
    began: BTreeMap<String, SystemTime>,
    buffer: Vec<u8>,
    pub time_left: Duration,
    /// The first segment or log that could not be read.
    error: String,
}

/// The answer, in batches.
///
/// # Errors
/// The disk fails.
pub async fn search(
    archive: Arc<Archive>,
    engine: &Engine,
    query: Query,
) -> Result<impl Stream<Item = Vec<LogEntry>> + use<>, ServiceError> {
    let (containers, began) = open_containers(engine, &query).await?;
    let plan = move || Search::plan(&archive, query, containers, began);
    let search = skep_async::spawn_blocking(plan).await??;
    let begin = LogEntry::Begin {
        oldest: search.began.values().min().copied().map(LogTime),
        unreached: Vec::new(),
    };
    let turns = stream::unfold(Some(search), async |search| {
        let mut search = search?;
        let turn = skep_async::spawn_blocking(move || (search.take_turn(), search));
        let (entries, search) = turn.await.ok()?;
        let has_ended = matches!(entries.last(), Some(LogEntry::End { .. }));
        Some((entries, (!has_ended).then_some(search)))
    });
    Ok(stream::iter([vec![begin]]).chain(turns))
}

/// Also returns the time of the oldest line of each, by its task.
async fn open_containers(
    engine: &Engine,
    query: &Query,
) -> Result<(Vec<OpenContainer>, BTreeMap<String, SystemTime>), ServiceError> {
    let is_filtered = query.pattern.is_some() || !(query.options.stdout && query.options.stderr);
    // The engine selects entries, so it is asked for more. The cursors select whole lines.
    let tail = query.options.tail.filter(|_| !is_filtered);
    let since = query.options.since;
    let options = LogOptions {
        follow: false,
        tail: tail.map(|lines| lines.saturating_mul(MAX_ENTRIES_PER_LINE)),
        since: since.and_then(|since| since.checked_sub(LINE_DURATION)),
        ..query.options.clone()
    };
    let everything = LogOptions {
        stdout: true,
        stderr: true,
        ..LogOptions::default()
    };
    let tasks = ListOptions {
        all: true,
        filters: Filters::default().with("label", TASK_ID),
        ..ListOptions::default()
    };
    let mut opened = Vec::new();
    let mut began = BTreeMap::new();
    for container in engine.list(&tasks).await? {
        let label = |name: &str| container.labels.get(name).map_or("", String::as_str);
        let name = container.names.first().map_or("", String::as_str);
        let Some(owner) = LogOwner::new(label(SERVICE_ID), label(TASK_ID), name)
            .filter(|owner| query.selects(owner))
        else {
            continue;
        };
        // It may be removed meanwhile, or have a driver that cannot be read.
        let open = async |options: &LogOptions| {
            engine
                .logs(&container.id, options)
                .await
                .ok()
                .map(|logs| logs.records)
        };
        if let Some(mut whole) = open(&everything).await {
            let oldest = whole.next().await.and_then(Result::ok);
            began.extend(oldest.map(|record| (owner.task.clone(), record.time)));
        }
        let for_counting = if query.options.tail.is_some() {
            open(&options).await
        } else {
            None
        };
        if let Some(mut log) = open(&options).await
            && let Some(record) = log.next().await
        {
            let first = record
                .as_ref()
                .map_or_else(|_| SystemTime::now(), |record| record.time);
            let log = stream::iter([record]).chain(log).boxed();
            opened.push(OpenContainer {
                owner,
                first,
                log,
                for_counting,
            });
        }
    }
    Ok((opened, began))
}

impl Query {
    fn selects(&self, owner: &LogOwner) -> bool {
        self.services.contains(&owner.service)
            && self.task.as_ref().is_none_or(|task| *task == owner.task)
    }
}

impl Search {
    /// `began` has the time of the oldest line of each container.
    pub fn plan(
        archive: &Archive,
        query: Query,
        containers: Vec<OpenContainer>,
        mut began: BTreeMap<String, SystemTime>,
    ) -> Result<Self, ServiceError> {
        let LogOptions {
            since, until, tail, ..
        } = query.options;
        // For each task, its sources from the oldest. Each has a second cursor if `tail` needs its lines counted.
        let mut by_task = BTreeMap::<LogOwner, Vec<(Cursor, Option<Cursor>)>>::new();
        for service in &query.services {
            for (path, segment) in archive.segments(service)? {
                let owner = LogOwner {
                    service: service.clone(),
                    task: segment.task,
                    slot: segment.slot,
                };
                if !query.selects(&owner) {
                    continue;
                }
                let oldest = began.entry(owner.task.clone()).or_insert(segment.first);
                *oldest = segment.first.min(*oldest);
                // A file that was rotated out after its container's log was opened is in both.
                let container = containers.iter().find(|container| container.owner == owner);
                let until = until
                    .into_iter()
                    .chain(container.map(|container| container.first))
                    .min();
                if Some(segment.last) >= since && until.is_none_or(|until| segment.first <= until) {
                    let cursor = || {
                        Cursor::new(
                            owner.clone(),
                            Source::Path(path.clone()),
                            segment.first,
                            until,
                        )
                    };
                    let pair = (cursor(), tail.map(|_| cursor()));
                    by_task.entry(owner).or_default().push(pair);
                }
            }
        }
        for OpenContainer {
            owner,
            first,
            log,
            for_counting,
        } in containers
        {
            let cursor = |log| Cursor::new(owner.clone(), Source::Container(log), first, until);
            let pair = (cursor(log), for_counting.map(cursor));
            by_task.entry(owner).or_default().push(pair);
        }
        let mut search = Self {
            time_left: if query.pattern.is_some() {
                TIME_LIMIT
            } else {
                Duration::MAX
            },
            filter: Filter {
                options: query.options,
                pattern: query.pattern,
            },
            cursors: Vec::new(),
            queue: BinaryHeap::new(),
            began,
            buffer: Vec::new(),
            error: String::new(),
        };
        for sources in by_task.into_values() {
            search.add_task(sources, tail)?;
        }
        Ok(search)
    }

    /// With `tail`, it adds only the newest sources that have so many wanted lines.
    fn add_task(
        &mut self,
        sources: Vec<(Cursor, Option<Cursor>)>,
        tail: Option<usize>,
    ) -> Result<(), ServiceError> {
        let mut missing = tail.unwrap_or(usize::MAX);
        let mut needed = Vec::new();
        for (mut cursor, counter) in sources.into_iter().rev() {
            if missing == 0 {
                break;
            }
            if let Some(counter) = counter {
                let count = self.count(counter)?;
                cursor.skip = count.saturating_sub(missing);
                missing = missing.saturating_sub(count);
            }
            needed.push(cursor);
        }
        for cursor in needed.into_iter().rev() {
            self.queue.extend(
                cursor
                    .next_time()
                    .map(|time| Reverse((time, self.cursors.len()))),
            );
            self.cursors.push(cursor);
        }
        Ok(())
    }

    fn count(&mut self, mut cursor: Cursor) -> Result<usize, ServiceError> {
        let begun = Instant::now();
        let mut count = 0;
        // The cursor that reads the lines reports an error.
        while cursor.next_time().is_some() && cursor.advance(&self.filter, &mut self.buffer).is_ok()
        {
            count += std::mem::take(&mut cursor.lines).len();
        }
        let left = self.time_left.checked_sub(begun.elapsed());
        self.time_left =
            left.ok_or("the search has reached its time limit: narrow it with --since or --until")?;
        Ok(count)
    }

    /// The next lines, of which there may be none. The last turn ends with [`LogEntry::End`].
    pub fn take_turn(&mut self) -> Vec<LogEntry> {
        let begun = Instant::now();
        let mut entries = Vec::new();
        let mut bytes = 0;
        while entries.len() < MAX_LINES_PER_TURN
            && bytes < MAX_BYTES_PER_TURN
            && begun.elapsed() < TURN
        {
            let next = self.queue.pop();
            let Some(Reverse((_, index))) = next.filter(|_| !self.time_left.is_zero()) else {
                entries.push(LogEntry::End {
                    error: std::mem::take(&mut self.error),
                    resume_at: next.map(|Reverse((time, _))| LogTime(time)),
                });
                break;
            };
            let cursor = &mut self.cursors[index];
            if let Some(record) = cursor.lines.pop_front() {
                bytes += record.bytes.len();
                let began = self.began.get(&cursor.owner.task).copied();
                entries.push(LogEntry::Line(line(&cursor.owner, began, record)));
            } else if let Err(error) = cursor.advance(&self.filter, &mut self.buffer)
                && self.error.is_empty()
            {
                self.error = format!(
                    "a part of the log of task {} cannot be read: {error}",
                    cursor.owner.task
                );
            }
            match cursor.next_time() {
                Some(time) => self.queue.push(Reverse((time, index))),
                None => cursor.lines.shrink_to_fit(),
            }
        }
        self.time_left = self.time_left.saturating_sub(begun.elapsed());
        entries
    }
}

fn line(owner: &LogOwner, began: Option<SystemTime>, record: LogRecord) -> LogLine {
    LogLine {
        time: LogTime(record.time),
        service: owner.service.clone(),
        task: owner.task.clone(),
        slot: owner.slot,
        task_began: began.map(LogTime),
        node: String::new(),
        is_stderr: record.stream == StreamKind::Stderr,
        text: String::from_utf8_lossy(&record.bytes).into_owned(),
        attrs: record.attributes.into_iter().collect(),
    }
}
