//! How much of each task's log a subscriber has received. A node that reconnects then does not
//! repeat it.

use std::collections::BTreeMap;

use prost_types::Timestamp;
use skep_objects::{
    swarmkit::{LogMessage, LogSubscriptionOptions},
    timestamp::unix_nanos,
};

/// The positions in the logs of one node's tasks, by task and stream.
#[derive(Debug, Default)]
pub struct DeliveryProgress(BTreeMap<String, BTreeMap<i32, LogPosition>>);

/// A position in a log. Its lines are ordered by time.
#[derive(Debug, Default)]
struct LogPosition {
    last: Timestamp,
    /// The number of lines with exactly this time.
    at_last: usize,
    /// While lines are being repeated: the time up to which, and how many lines have that time.
    again: Option<(i128, usize)>,
}

impl DeliveryProgress {
    /// Records that the node reconnected and repeats all or a part of its lines.
    pub fn begin_again(&mut self) {
        for position in self.0.values_mut().flat_map(BTreeMap::values_mut) {
            position.again = Some((unix_nanos(&position.last), position.at_last));
        }
    }

    /// The time of each task's last line.
    pub fn last(&self) -> BTreeMap<String, Timestamp> {
        let last = |streams: &BTreeMap<i32, LogPosition>| {
            let last = streams.values().map(|position| position.last);
            last.max_by_key(unix_nanos)
        };
        let tasks = self.0.iter();
        tasks
            .filter_map(|(task, streams)| Some((task.clone(), last(streams)?)))
            .collect()
    }

    /// The options for a dockerd that reconnects. It has one starting time for all its tasks.
    /// `has_others` says whether some of them have not sent a line yet.
    pub fn resume(
        &self,
        mut options: LogSubscriptionOptions,
        has_others: bool,
    ) -> LogSubscriptionOptions {
        let earliest = self.last().into_values().min_by_key(unix_nanos);
        // Lines of the other tasks may be older. Unless only new lines are wanted, the node must
        // send everything.
        if earliest.is_some() && !(has_others && options.tail == 0) {
            options.since = earliest;
            options.tail = 0;
        }
        options
    }

    /// Whether the task has sent a line.
    pub fn knows(&self, task: &str) -> bool {
        self.0.contains_key(task)
    }

    /// Whether the line is new to the subscriber. Records it as received.
    pub fn is_new(&mut self, line: &LogMessage) -> bool {
        let (Some(context), Some(time)) = (&line.context, line.timestamp) else {
            return true;
        };
        if !self.0.contains_key(&context.task_id) {
            self.0.insert(context.task_id.clone(), BTreeMap::new());
        }
        let Some(streams) = self.0.get_mut(&context.task_id) else {
            return true;
        };
        streams.entry(line.stream).or_default().is_new(time)
    }
}

impl LogPosition {
    fn is_new(&mut self, time: Timestamp) -> bool {
        let nanos = unix_nanos(&time);
        if let Some((last, lines)) = &mut self.again {
            if nanos < *last {
                return false;
            }
            if nanos == *last && *lines > 0 {
                *lines -= 1;
                return false;
            }
            self.again = None;
        }
        if self.at_last > 0 && time == self.last {
            self.at_last += 1;
        } else {
            (self.last, self.at_last) = (time, 1);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use skep_objects::swarmkit::LogContext;

    use super::*;

    fn line(task: &str, seconds: i64) -> LogMessage {
        LogMessage {
            context: Some(LogContext {
                task_id: task.to_owned(),
                ..Default::default()
            }),
            timestamp: Some(Timestamp { seconds, nanos: 0 }),
            ..Default::default()
        }
    }

    #[test]
    fn what_was_delivered_is_not_new_after_a_new_beginning() {
        let mut delivered = DeliveryProgress::default();
        let told = [("a", 1), ("a", 2), ("b", 7), ("a", 2), ("b", 8)];
        for (task, time) in told {
            assert!(delivered.is_new(&line(task, time)));
        }
        delivered.begin_again();
        for (task, time) in told {
            assert!(!delivered.is_new(&line(task, time)), "{task} {time}");
        }
        assert!(delivered.is_new(&line("a", 2)), "a third line of that time");
        assert!(delivered.is_new(&line("b", 9)));
        assert!(delivered.is_new(&line("c", 1)));
    }

    #[test]
    fn a_node_is_asked_from_where_the_slowest_task_is() {
        let mut delivered = DeliveryProgress::default();
        let options = || LogSubscriptionOptions {
            follow: true,
            tail: -11,
            ..Default::default()
        };
        assert_eq!(delivered.resume(options(), true), options());
        for (task, time) in [("a", 5), ("b", 3)] {
            delivered.is_new(&line(task, time));
        }
        let resumed = delivered.resume(options(), true);
        let since = resumed.since.map(|since| since.seconds);
        assert_eq!((since, resumed.tail), (Some(3), 0));
        let all = LogSubscriptionOptions::default();
        assert_eq!(delivered.resume(all.clone(), true), all);
        assert!(delivered.resume(all, false).since.is_some());
    }
}
