//! All tasks of the swarm, and then their changes, as compact summaries for a view of the whole swarm. The
//! dashboard follows it: ten thousand tasks in full would be thirty megabytes.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::{self, BoxStream};
use serde::Serialize;
use skep_objects::TaskRow;
use skep_objects::swarmkit::Task;
use skep_store::{Event, Object, View, Watch};

/// The number of tasks in one message of the initial state.
const TASKS_PER_MESSAGE: usize = 1000;
/// Changes are batched for this long, so that a rollout of thousands is sent in a few messages.
const GATHER_TIME: Duration = Duration::from_millis(50);

/// An update about the swarm's tasks.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct TaskNews {
    /// Tasks that are new or have changed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<TaskRow>,
    /// Ids of tasks that are gone.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub removed: Vec<String>,
    /// Whether with this message the initial state is complete.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub whole: bool,
}

/// A stream of task updates.
pub type TaskFeed = BoxStream<'static, TaskNews>;

/// Sends all tasks of `view`, and then the task changes from `watch`.
pub(crate) fn feed(view: &View, watch: Watch) -> TaskFeed {
    let tasks: Vec<TaskRow> = view.all::<Task>().map(|task| TaskRow::of(task)).collect();
    let mut parts: Vec<TaskNews> = tasks
        .chunks(TASKS_PER_MESSAGE)
        .map(|tasks| TaskNews {
            tasks: tasks.to_vec(),
            ..TaskNews::default()
        })
        .collect();
    parts.push(TaskNews {
        whole: true,
        ..TaskNews::default()
    });
    let changes = stream::unfold(watch, |mut watch| async move {
        let news = next(&mut watch).await?;
        Some((news, watch))
    });
    stream::iter(parts).chain(changes).boxed()
}

/// Waits for a change of a task, and batches it with those that follow soon after.
async fn next(watch: &mut Watch) -> Option<TaskNews> {
    let mut changed: BTreeMap<String, Option<TaskRow>> = BTreeMap::new();
    let mut note = |event: Event| match event {
        Event::Created(Object::Task(task))
        | Event::Updated {
            new: Object::Task(task),
            ..
        } => drop(changed.insert(task.id.clone(), Some(TaskRow::of(&task)))),
        Event::Removed(Object::Task(task)) => drop(changed.insert(task.id.clone(), None)),
        _ => {}
    };
    loop {
        let event = watch.recv().await?;
        let is_about_task = match &event {
            Event::Created(object) | Event::Removed(object) => matches!(object, Object::Task(_)),
            Event::Updated { new, .. } => matches!(new, Object::Task(_)),
            Event::Committed(_) => false,
        };
        note(event);
        if is_about_task {
            break;
        }
    }
    tokio::time::sleep(GATHER_TIME).await;
    while let Some(event) = watch.try_recv() {
        note(event);
    }
    let mut news = TaskNews::default();
    for (id, row) in changed {
        match row {
            Some(row) => news.tasks.push(row),
            None => news.removed.push(id),
        }
    }
    Some(news)
}
