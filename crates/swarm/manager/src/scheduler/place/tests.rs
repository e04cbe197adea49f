use rand::{RngExt as _, SeedableRng};
use skep_objects::swarmkit::{Node, NodeStatus, node_status};

use super::*;

const NODES: u32 = 100;

struct Fixture {
    cluster: Cluster,
    eligibility: EligibilityCache,
    rng: StdRng,
    tasks: Vec<String>,
    made: usize,
}

impl Fixture {
    fn new() -> Self {
        let mut cluster = Cluster::default();
        for number in 0..NODES {
            let status = NodeStatus {
                state: node_status::State::Ready.into(),
                ..Default::default()
            };
            cluster.set_node(Arc::new(Node {
                id: format!("n{number}"),
                status: Some(status),
                ..Default::default()
            }));
        }
        Self {
            cluster,
            eligibility: EligibilityCache::default(),
            rng: StdRng::seed_from_u64(7),
            tasks: Vec::new(),
            made: 0,
        }
    }

    /// Places one task. Checks that its node is among the best, and that this did not sort all
    /// nodes.
    fn place(&mut self, service: &str) {
        self.made += 1;
        let id = format!("t{}", self.made);
        let group = Group {
            service: self.cluster.service_index(service),
            spec_version: 1,
            requirements: Requirements::default(),
            demand: Arc::default(),
            preferences: Vec::new(),
            strategy: Strategy::Spread,
        };
        let weight = |cluster: &Cluster, at| {
            let all = cluster.node(at).unwrap().active_tasks;
            (cluster.tasks_of(group.service, at), all)
        };
        let before: Vec<_> = (0..NODES).map(|at| weight(&self.cluster, at)).collect();
        let (cluster, all) = (&mut self.cluster, &mut self.eligibility);
        let mut placement = Placement::new(cluster, &group, all, 1, MonotonicTime::ZERO);
        let (node, _) = placement.place(&id, &mut self.rng).unwrap();
        assert!(placement.pick.is_none(), "all nodes were sorted");
        assert_eq!(before[node as usize], *before.iter().min().unwrap());
        self.tasks.push(id);
    }
}

#[test]
fn one_task_goes_to_the_best_node_however_many_its_service_is_on() {
    let mut fixture = Fixture::new();
    for step in 0..2000 {
        let service = ["a", "b", "c"][fixture.rng.random_range(0..3)];
        // The number of tasks first grows, then stays about the same.
        if step < 300 || fixture.rng.random_bool(0.5) {
            fixture.place(service);
        } else {
            let at = fixture.rng.random_range(0..fixture.tasks.len());
            let task = fixture.tasks.swap_remove(at);
            fixture.cluster.release(&task);
        }
    }
}
