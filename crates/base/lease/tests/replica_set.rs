//! Which requests the managers grant, and what a former primary does with its image.

use skep_lease::group::{FailoverRequest, fail_over};
use skep_lease::replica_set::has_changes_of_its_own;
use skep_lease::{Lease, Member, ReplicaSet, Request};

fn with_standby() -> ReplicaSet {
    let member = |node: &str| Member {
        node: node.to_owned(),
        host: format!("host-{node}"),
        ..Member::default()
    };
    let mut replica_set = ReplicaSet {
        lease: Some(Lease::first("a")),
        members: vec![member("a"), member("b")],
        ..ReplicaSet::default()
    };
    let (epoch, standby) = (1, "b".to_owned());
    replica_set.grant("a", &Request::SetStandby { epoch, standby }, None);
    replica_set
}

#[test]
fn a_failover_is_recorded_for_the_node_that_lost_the_volume() {
    let mut replica_set = with_standby();
    replica_set.grant("b", &Request::FailOver { epoch: 2 }, None);
    assert_eq!(replica_set, with_standby(), "no failover without a replica");
    replica_set.grant("b", &Request::FailOver { epoch: 2 }, Some(77));
    assert_eq!(replica_set.primary(), Some("b"));
    assert_eq!(replica_set.member("a").unwrap().taken_at, Some(77));
    assert_eq!(replica_set.failover.unwrap().from, "host-a");
}

#[test]
fn a_volume_is_handed_over_only_to_a_node_that_keeps_its_replica() {
    let hand_over = |to: &str| Request::HandOver {
        epoch: 2,
        to: to.to_owned(),
    };
    let mut replica_set = with_standby();
    replica_set.grant("a", &hand_over("c"), None);
    replica_set.members[1].is_leaving = true;
    replica_set.grant("a", &hand_over("b"), None);
    assert_eq!(replica_set.primary(), Some("a"));
    replica_set.members[1].is_leaving = false;
    replica_set.grant("a", &hand_over("b"), None);
    assert_eq!(
        (replica_set.primary(), &replica_set.failover),
        (Some("b"), &None)
    );
}

#[test]
fn an_image_is_a_mere_replica_only_if_the_next_writer_began_with_all_of_it() {
    assert!(!has_changes_of_its_own(Some(7), None), "handed over");
    assert!(!has_changes_of_its_own(Some(7), Some(7)), "ended cleanly");
    assert!(
        has_changes_of_its_own(Some(7), Some(6)),
        "failed over to an older replica"
    );
    assert!(has_changes_of_its_own(None, Some(6)), "died while mounted");
    assert!(has_changes_of_its_own(None, None));
}

#[test]
fn the_volumes_of_a_task_fail_over_together_or_not_at_all() {
    let made = ReplicaSet {
        is_made: true,
        ..with_standby()
    };
    let request = |node: &str, epoch| FailoverRequest {
        node: node.to_owned(),
        epoch,
        snapshot_time: Some(77),
    };
    let first = request("b", 2);
    let primaries = |second: &ReplicaSet, asked: Option<&FailoverRequest>| {
        let next = fail_over("b", [(made.clone(), Some(&first)), (second.clone(), asked)])?;
        let primaries = next.iter().filter_map(ReplicaSet::primary);
        Some(primaries.collect::<String>())
    };
    assert_eq!(primaries(&made, Some(&first)).unwrap(), "bb");
    for refused in [None, Some(request("c", 2)), Some(request("b", 1))] {
        assert_eq!(primaries(&made, refused.as_ref()), None, "{refused:?}");
    }
    let handed_over = ReplicaSet {
        lease: Some(Lease::first("b")),
        ..made.clone()
    };
    assert_eq!(primaries(&handed_over, None).unwrap(), "bb");
    assert_eq!(primaries(&ReplicaSet::default(), None).unwrap(), "b");
}

#[test]
fn no_task_starts_with_a_group_whose_promotion_has_failed_after_the_commit() {
    use skep_lease::{Conversion, ConversionKind};

    for (is_committed, siblings, is_blocked) in
        [(true, 1, true), (true, 0, false), (false, 1, false)]
    {
        let replica_set = ReplicaSet {
            siblings: vec!["wal".to_owned(); siblings],
            conversion: Some(Conversion {
                is_committed,
                failure: Some("the disk is full".to_owned()),
                ..Conversion::new("c1", ConversionKind::Promote("old".to_owned()), "a")
            }),
            ..ReplicaSet::default()
        };
        assert_eq!(replica_set.is_promoted_in_part(), is_blocked);
        assert_eq!(replica_set.conversion_blocker().is_some(), is_blocked);
    }
}
