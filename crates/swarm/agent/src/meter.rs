//! Measures the load of tasks whose services scale by it. The readings are sent with the
//! acknowledgements of endpoint tables. A node without such tasks measures nothing.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use skep_objects::autoscale::Autoscale;
use skep_objects::skep_v1::TaskUsage;
use skep_objects::swarmkit::Task;
use tokio::sync::mpsc::Sender;
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::executor::Usage;
use crate::worker::Worker;

/// Time between two readings.
const READING_PERIOD: Duration = Duration::from_secs(5);

/// The resources that the tasks had used at the last reading.
#[derive(Debug, Default)]
struct Meter {
    last: BTreeMap<String, (Instant, u64)>,
}

/// Sends readings while there are tasks to measure, until the future is dropped.
pub(crate) async fn run(worker: &Worker, readings: Sender<Vec<TaskUsage>>) -> Infallible {
    let (mut tasks, mut meter) = (worker.watch(), Meter::default());
    let mut ticks = interval(READING_PERIOD);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tasks.borrow_and_update();
        if is_needed(worker).await {
            tokio::select! {
                _ = ticks.tick() => {
                    let usage = meter.read(worker).await;
                    if !usage.is_empty() {
                        // The receiver is gone only if readings are no longer needed.
                        let _ = readings.send(usage).await;
                    }
                }
                Ok(()) = tasks.changed() => {}
            }
        } else if tasks.changed().await.is_err() {
            // The worker has ended.
            std::future::pending::<()>().await;
        }
    }
}

/// Whether there are tasks to measure.
async fn is_needed(worker: &Worker) -> bool {
    worker
        .tasks()
        .await
        .iter()
        .any(|(task, _)| is_metered(task))
}

fn is_metered(task: &Task) -> bool {
    let service = task.service_annotations.as_deref();
    task.wants_to_run() && service.is_some_and(|a| Autoscale::is_asked_for(&a.labels))
}

impl Meter {
    /// The load since the last reading, for tasks that ran throughout.
    async fn read(&mut self, worker: &Worker) -> Vec<TaskUsage> {
        let (mut usages, mut seen) = (Vec::new(), BTreeMap::new());
        for (task, controller) in worker.tasks().await {
            if !is_metered(&task) {
                continue;
            }
            if let Some(usage) = controller.usage().await {
                seen.insert(task.id.clone(), (Instant::now(), usage.cpu_nanos));
                usages.extend(self.since_last(&task.id, usage, Instant::now()));
            }
        }
        self.last = seen;
        usages
    }

    fn since_last(&self, task: &str, usage: Usage, now: Instant) -> Option<TaskUsage> {
        let (then, before) = self.last.get(task)?;
        let elapsed = now.saturating_duration_since(*then).as_nanos();
        let used = u128::from(usage.cpu_nanos.checked_sub(*before)?);
        let nano_cpus = (used * 1_000_000_000).checked_div(elapsed)?;
        Some(TaskUsage {
            task_id: task.to_owned(),
            nano_cpus: u64::try_from(nano_cpus).ok()?,
            memory_bytes: usage.memory_bytes,
            connections: usage.connections,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cpu_of_a_task_is_what_it_used_since_the_last_look() {
        let start = Instant::now();
        let usage = |cpu_nanos| Usage {
            cpu_nanos,
            memory_bytes: 7,
            connections: 2,
        };
        let mut meter = Meter::default();
        assert_eq!(meter.since_last("t", usage(50), start), None);
        meter.last.insert("t".to_owned(), (start, 1_000_000_000));
        let later = start + Duration::from_secs(4);
        let told = meter.since_last("t", usage(3_000_000_000), later);
        let told = told.expect("a second look");
        assert_eq!(told.nano_cpus, 500_000_000);
        assert_eq!((told.memory_bytes, told.connections), (7, 2));
        // A restarted container has used less than before.
        assert_eq!(meter.since_last("t", usage(5), later), None);
    }
}
