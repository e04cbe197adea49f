//! Batches changes of tasks on networks with many nodes.
//!
//! Every message costs every node of the network a wake-up and a kernel transaction. The replacement of one task is five
//! changes, and only one is urgent: the location of the new task, without which it gets no answers. The others go with the
//! next urgent one, or after a short delay.

use std::time::Duration;

use skep_objects::{skep_v1::TaskEndpoint, swarmkit::Task};
use tokio::time::Instant;

use super::{Hub, stream::Change};
use crate::endpoints::table::{is_leaving, is_present};

/// With fewer nodes, batching saves too little to be worth a delay.
pub(super) const MIN_NODES: u32 = 8;
const DELAY_PER_NODE: Duration = Duration::from_millis(8);
const MAX_DELAY: Duration = Duration::from_secs(1);
/// A draining task waits for the acknowledgements, and only for a limited time.
const MAX_DRAIN_DELAY: Duration = Duration::from_millis(300);

impl Hub {
    /// Notes for the network's nodes that the task's endpoint is no longer `old`. The table has the new one.
    pub(super) fn tell_task(
        &mut self,
        network: &str,
        task: &Task,
        old: Option<&TaskEndpoint>,
        now: Instant,
    ) {
        let nodes = self
            .followers
            .get(network)
            .map_or(0, std::collections::BTreeSet::len);
        let nodes = u32::try_from(nodes).unwrap_or(u32::MAX);
        if nodes < MIN_NODES || !self.can_wait(network, task, old) {
            return self.tell(network, Change::Task(&task.id));
        }
        for id in self.followers.get(network).into_iter().flatten() {
            if let Some(stream) = self.streams.get_mut(id) {
                stream.note(network, Change::Task(&task.id));
                match stream.node == task.node_id {
                    true => self.news.insert(*id),
                    false => self.batched.insert(*id),
                };
            }
        }
        let limit = if is_present(task) && is_leaving(task) {
            MAX_DRAIN_DELAY
        } else {
            MAX_DELAY
        };
        let due = now + (DELAY_PER_NODE * nodes).min(limit);
        self.batch_due = Some(self.batch_due.map_or(due, |earlier| earlier.min(due)));
    }

    /// Whether no request fails while other nodes do not know of the change.
    fn can_wait(&self, network: &str, task: &Task, old: Option<&TaskEndpoint>) -> bool {
        let (Some(old), Some(table)) = (old, self.tables.get(network)) else {
            return false;
        };
        let Some(new) = table.tasks.get(&task.id) else {
            // Until a task is drained, nodes may still have it in rotation.
            return self.drains.is_drained(&task.id);
        };
        if (&old.addresses, &old.node_addr) != (&new.addresses, &new.node_addr) || new.ipsec_only {
            return false;
        }
        match (old.in_rotation, new.in_rotation) {
            // It keeps serving until all nodes know.
            (true, false) => is_leaving(task) && !new.node_lost,
            (false, true) => {
                let others = self.view.tasks_by_service(&task.service_id);
                let mut others = others.filter_map(|it| table.tasks.get(&it.id));
                others.any(|it| it.in_rotation && it.task_id != task.id)
            }
            _ => old.is_starting != new.is_starting || old.hostname != new.hostname,
        }
    }

    pub(super) fn release_batch(&mut self, now: Instant) {
        if self.batch_due.take_if(|due| *due <= now).is_some() {
            self.news.append(&mut self.batched);
        }
    }
}
