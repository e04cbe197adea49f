//! Where a volume is stored after its task, its nodes and their reports have changed.

use std::collections::BTreeMap;

use skep_lease::messages::{ReplicaReport, Report, Reports};
use skep_lease::plan::{NodeFacts, Situation, Surroundings};
use skep_lease::{Lease, Member, ReplicaSet, group};

/// Nodes a, b and c, and a volume with two replicas.
struct Swarm {
    nodes: BTreeMap<&'static str, NodeFacts>,
    reports: Reports,
    task: Option<&'static str>,
    copies: usize,
    shared: Vec<String>,
    sibling: (ReplicaSet, Reports),
    replica_set: ReplicaSet,
}

impl Surroundings for Swarm {
    fn node(&self, id: &str) -> Option<NodeFacts> {
        self.nodes.get(id).cloned()
    }

    fn has_siblings(&self, replica_set: &ReplicaSet, node: &str, own: &Report) -> Option<bool> {
        let sibling = (&self.sibling.0, &self.sibling.1);
        group::continues_on(sibling, replica_set.primary()?, (node, own))
    }

    fn spare(&self, replica_set: &ReplicaSet) -> Option<String> {
        let mut ids = self.nodes.keys();
        ids.find(|id| replica_set.member(id).is_none())
            .map(|id| (*id).to_owned())
    }
}

impl Swarm {
    /// The volume is written to on a, and b has a replica with the snapshot time 5.
    fn settled() -> Self {
        let mut swarm = Self {
            nodes: ["a", "b", "c"].map(|id| (id, NodeFacts::default())).into(),
            reports: Reports::new(),
            task: Some("a"),
            copies: 2,
            shared: Vec::new(),
            sibling: Default::default(),
            replica_set: ReplicaSet::default(),
        };
        assert_eq!(swarm.plan(), "a*", "no replica before there is an image");
        swarm.report("a").has_image = true;
        assert_eq!(swarm.plan(), "a* b");
        swarm.replica("b", 5);
        swarm
    }

    fn report(&mut self, node: &str) -> &mut Report {
        self.reports.entry(node.to_owned()).or_default()
    }

    fn replica(&mut self, node: &str, snapshot_time: u64) {
        self.report(node).snapshot_time = Some(snapshot_time);
        let replica = ReplicaReport {
            is_fresh: true,
            ..ReplicaReport::default()
        };
        self.report("a").replicas.insert(node.to_owned(), replica);
    }

    fn next(&self, is_removed: bool) -> Option<ReplicaSet> {
        let situation = Situation {
            copies: self.copies,
            is_removed,
            task: self.task.map(|node| ("task", node)),
            reports: &self.reports,
            shared: &self.shared,
            swarm: self,
        };
        situation.next(self.replica_set.clone())
    }

    /// The members: the primary with a star, those that leave with a minus.
    fn plan(&mut self) -> String {
        self.replica_set = self.next(false).unwrap();
        assert_eq!(
            self.next(false).as_ref(),
            Some(&self.replica_set),
            "it is at rest"
        );
        let word = |it: &Member| match () {
            () if self.replica_set.primary() == Some(&it.node) => format!("{}*", it.node),
            () if it.is_leaving => format!("{}-", it.node),
            () => it.node.clone(),
        };
        let words: Vec<String> = self.replica_set.members.iter().map(word).collect();
        words.join(" ")
    }
}

#[test]
fn a_replica_is_given_up_only_when_its_successor_is_up_to_date() {
    let mut swarm = Swarm::settled();
    swarm.report("b").problem = Some("its disk is full".to_owned());
    assert_eq!(swarm.plan(), "a* b c");
    swarm.replica("c", 6);
    assert_eq!(swarm.plan(), "a* b- c");
    swarm.report("b").is_gone = true;
    assert_eq!(swarm.plan(), "a* c");
}

#[test]
fn a_failed_replica_is_unusable_and_a_problem_until_its_node_reports_otherwise() {
    let mut swarm = Swarm::settled();
    swarm.task = Some("c");
    swarm.plan();
    let unusable = |swarm: &mut Swarm| {
        swarm.plan();
        let members = swarm.replica_set.unusable();
        members.map(|it| it.node.clone()).collect::<Vec<_>>()
    };
    let problem =
        |swarm: &Swarm| skep_lease::status::problem(&swarm.replica_set, 2, &swarm.reports);
    swarm.report("c").problem = Some("its disk is full".to_owned());
    assert_eq!(unusable(&mut swarm), ["c"]);
    assert!(
        problem(&swarm)
            .unwrap()
            .ends_with("has failed: its disk is full")
    );
    swarm.reports.remove("c");
    assert_eq!(unusable(&mut swarm), ["c"], "a new leader keeps the mark");
    swarm.task = None;
    assert_eq!(
        swarm.plan(),
        "a* b c",
        "it is remembered while the task has no node"
    );
    swarm.report("c").problem = None;
    assert_eq!((unusable(&mut swarm), problem(&swarm)), (vec![], None));
    swarm.report("a").problem = Some("its disk is full".to_owned());
    assert_eq!(unusable(&mut swarm), [""; 0], "the primary has the data");
}

#[test]
fn a_primary_that_is_down_keeps_the_volume_until_it_is_removed() {
    let mut swarm = Swarm::settled();
    swarm.nodes.get_mut("a").unwrap().is_down = true;
    swarm.task = Some("b");
    assert_eq!(swarm.plan(), "a* b");
    swarm.nodes.remove("a");
    assert_eq!(swarm.plan(), "b* c");
    let failover = swarm.replica_set.failover.unwrap();
    assert_eq!((failover.at, failover.task.as_deref()), (5, Some("task")));
}

#[test]
fn a_volume_that_was_made_never_begins_empty_again() {
    let mut swarm = Swarm::settled();
    swarm.report("b").snapshot_time = None;
    swarm.nodes.remove("a");
    swarm.task = Some("b");
    assert_eq!(swarm.plan(), "a* b");
    assert!(swarm.replica_set.is_made);
}

#[test]
fn the_node_of_the_task_gets_a_replica_and_none_is_given_up_during_the_move() {
    let mut swarm = Swarm::settled();
    swarm.task = Some("c");
    swarm.replica("c", 6);
    assert_eq!(swarm.plan(), "a* b c");
    assert_eq!(swarm.replica_set.wanted.as_deref(), Some("c"));
}

#[test]
fn a_replica_moves_to_the_node_that_has_the_other_volume_of_the_task() {
    let mut swarm = Swarm::settled();
    swarm.shared = vec!["c".into()];
    assert_eq!(swarm.plan(), "a* b c");
    swarm.replica("c", 6);
    assert_eq!(swarm.plan(), "a* b- c");
}

#[test]
fn a_third_replica_moves_to_the_other_volume_too() {
    let mut swarm = Swarm::settled();
    swarm.nodes.insert("d", NodeFacts::default());
    swarm.copies = 3;
    assert_eq!(swarm.plan(), "a* b c");
    swarm.replica("c", 6);
    swarm.shared = vec!["b".into(), "d".into()];
    assert_eq!(swarm.plan(), "a* b c d");
    swarm.replica("d", 7);
    assert_eq!(swarm.plan(), "a* b c- d");
}

#[test]
fn a_volume_with_one_copy_gets_no_replica_beside_the_other_volume() {
    let mut swarm = Swarm::settled();
    (swarm.copies, swarm.shared) = (1, vec!["b".into()]);
    assert_eq!(swarm.plan(), "a* b-");
    swarm.report("b").is_gone = true;
    assert_eq!(swarm.plan(), "a*");
}

#[test]
fn without_its_primary_a_volume_continues_only_beside_a_sibling_of_the_same_time() {
    let primary_after = |change: fn(&mut ReplicaSet, &mut Reports)| {
        let mut swarm = Swarm::settled();
        swarm.copies = 3;
        swarm.plan();
        swarm.replica("c", 6);
        swarm.sibling = (swarm.replica_set.clone(), swarm.reports.clone());
        change(&mut swarm.sibling.0, &mut swarm.sibling.1);
        swarm.nodes.remove("a");
        swarm.task = Some("b");
        swarm.plan();
        swarm.replica_set.lease.unwrap().primary
    };
    assert_eq!(primary_after(|_, _| {}), "c");
    assert_eq!(primary_after(|it, _| it.members.truncate(2)), "b");
    assert_eq!(primary_after(|it, _| it.members.truncate(1)), "a");
    assert_eq!(primary_after(|_, it| drop(it.remove("c"))), "a");
    assert_eq!(
        primary_after(|_, it| it.get_mut("c").unwrap().snapshot_id = Some(1)),
        "b"
    );
    assert_eq!(
        primary_after(|it, _| it.lease = Some(Lease::first("a").given_up("b"))),
        "b"
    );
}

#[test]
fn a_volume_without_a_task_leaves_a_drained_node() {
    let mut swarm = Swarm::settled();
    swarm.task = None;
    swarm.nodes.get_mut("a").unwrap().is_drained = true;
    swarm.plan();
    assert_eq!(swarm.replica_set.wanted.as_deref(), Some("b"));
}

#[test]
fn managers_from_a_backup_adopt_the_lease_that_nodes_know() {
    let mut swarm = Swarm::settled();
    swarm.report("b").lease = Some(Lease {
        epoch: 9,
        ..Lease::first("b")
    });
    assert_eq!(swarm.plan(), "a b*");
}

#[test]
fn two_leases_of_one_epoch_are_replaced_by_a_higher_one() {
    let mut swarm = Swarm::settled();
    swarm.report("b").lease = Some(Lease::first("b"));
    assert_eq!(swarm.plan(), "a* b");
    assert_eq!(swarm.replica_set.lease.unwrap().epoch, 2);
}

#[test]
fn a_removed_volume_is_forgotten_when_all_nodes_have_deleted_it() {
    let mut swarm = Swarm::settled();
    swarm.report("a").is_gone = true;
    assert_eq!(swarm.next(true).unwrap().members.len(), 1);
    swarm.report("b").is_gone = true;
    assert_eq!(swarm.next(true), None);
}
