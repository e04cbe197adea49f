//! What has to hold while time passes, and at the end.

use super::*;

/// dockerd marks a node as down after 15 s, and restarts a task 5 s after its failure.
const DOCKER_OUTAGE_SECONDS: u64 = 20;
/// What a new leader of dockerd adds to that.
const ELECTION_GRACE_SECONDS: u64 = 15;
const QUEUE_WAIT: Duration = Duration::from_secs(300);
/// Services whose mounts are preferred or not local, with their replicas.
const WITHOUT_DATA: [(&str, usize); 3] = [("cache", 3), ("uploads", 2), ("scratch", 1)];

impl Model<'_, '_> {
    pub(super) fn wait(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.note_queues_node();
            self.swarm.run_for(1);
            self.check_data();
        }
    }

    fn note_queues_node(&mut self) {
        for (node, since) in &self.failed {
            // Restored managers wait for the node that had the data at the time of their backup.
            let is_awaited = self.swarm.has_volume(node, "queue") || self.has_restored;
            let has_run_out = self.swarm.now() + Duration::from_secs(1) >= *since + QUEUE_WAIT;
            self.may_lose_queue |= is_awaited && (has_run_out || self.drained.contains(node));
        }
    }

    /// Data is never lost with `never`. With a time it is lost only after that, and that is reported.
    fn check_data(&mut self) {
        if let [.., previous, last] = containers(self.swarm, "db.1")[..] {
            assert!(
                continues(previous, last),
                "db has lost data: {previous:#?} {last:#?}"
            );
        }
        let nodes = BTreeSet::from_iter(
            containers(self.swarm, "files.1")
                .iter()
                .map(|container| container.node),
        );
        assert_eq!(nodes.len(), 1, "a task has left its fixed data");
        let queue = containers(self.swarm, "queue.1");
        if queue.len() == self.judged {
            return;
        }
        let is_intact = queue[self.judged - 1..]
            .windows(2)
            .all(|pair| continues(pair[0], pair[1]));
        self.judged = queue.len();
        if !is_intact {
            assert!(
                self.may_lose_queue,
                "queue has lost data before its wait was over"
            );
            let is_reported = problems(self.swarm)
                .iter()
                .any(|text| text.starts_with("queue has started without"));
            assert!(is_reported, "the loss of queue's data is not reported");
            self.backup = (self.swarm.view(), self.drained.clone());
        }
        self.may_lose_queue = false;
        self.has_restored = false;
    }

    /// No task without data is down for longer than in Docker, and a drain ends (rule 3).
    pub(super) fn check_placement(&mut self) {
        let follows_election =
            self.swarm.now() < self.elected_at + Duration::from_secs(DOCKER_OUTAGE_SECONDS);
        self.wait(
            DOCKER_OUTAGE_SECONDS
                + if follows_election {
                    ELECTION_GRACE_SECONDS
                } else {
                    0
                },
        );
        let has_usable_node = WORKERS.iter().any(|node| self.is_usable(node));
        for (name, replicas) in WITHOUT_DATA.into_iter().filter(|_| has_usable_node) {
            let running = self.swarm.running();
            let own = running
                .iter()
                .filter(|container| container.image == name && self.is_usable(container.node));
            let is_updating = self
                .swarm
                .service(name)
                .update_status
                .is_some_and(|status| status.state() == UpdateState::Updating);
            assert!(
                own.count() + usize::from(is_updating) >= replicas,
                "{name} is down for longer than in Docker"
            );
        }
        self.wait(SETTLE_SECONDS);
        for container in self.swarm.running() {
            let is_drained =
                self.drained.contains(container.node) && !self.failed.contains_key(container.node);
            assert!(
                !is_drained || container.image == "files",
                "a drain has not ended: {container:?}"
            );
        }
    }

    /// Once the faults are over, the advice ends every problem, and all services run.
    pub(super) fn recover(&mut self) {
        WORKERS.into_iter().for_each(|node| self.heal(node));
        if self.vanished.is_some() {
            self.lose_or_restore_volume();
        }
        for name in ["db", "queue"] {
            self.swarm.edit(name, |spec| {
                scale(spec, 1);
                reserve(spec, 0);
                constrain(spec, "node.id!=none");
            });
        }
        self.wait(2 * SETTLE_SECONDS);
        for _ in 0..10 {
            let Some(problem) = self.swarm.data_problems().pop() else {
                break;
            };
            eprintln!("{problem:?}");
            // The last command keeps what the task has now.
            match advised_moves(&problem.advice).pop() {
                Some(words) => run_advice(self.swarm, &words, "NODE").unwrap(),
                None => self.remove_stray_volume(&problem.text),
            }
        }
        self.check_data();
        assert_eq!(problems(self.swarm), [""; 0]);
        for slot in ["db.1", "queue.1", "files.1"] {
            assert!(
                self.swarm
                    .running()
                    .iter()
                    .any(|container| container.name == slot),
                "{slot} does not run again"
            );
        }
    }

    fn remove_stray_volume(&mut self, text: &str) {
        let rest = text.strip_prefix("There is another volume ").unwrap();
        let (volume, hosts) = rest.split_once(" on ").unwrap();
        for node in WORKERS.into_iter().filter(|node| hosts.contains(node)) {
            self.swarm.volumes_of(node).remove(volume);
        }
        self.wait(2);
    }
}
