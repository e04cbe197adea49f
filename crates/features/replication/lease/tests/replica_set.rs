//! What the managers grant, and what a node that lost a volume makes of its image.

use skep_lease::replica_set::has_changes_of_its_own;
use skep_lease::{Ledger, Member, Request, Terms};

fn lent() -> Ledger {
    let member = |node: &str| Member {
        node: node.to_owned(),
        host: format!("host-{node}"),
        ..Member::default()
    };
    let mut ledger = Ledger {
        terms: Some(Terms::first("a")),
        members: vec![member("a"), member("b")],
        ..Ledger::default()
    };
    let (number, lender) = (1, "b".to_owned());
    ledger.grant("a", &Request::LendBy { number, lender }, None);
    ledger
}

#[test]
fn a_takeover_is_written_down_for_the_node_that_lost_the_volume() {
    let mut ledger = lent();
    ledger.grant("b", &Request::TakeOver { number: 2 }, None);
    assert_eq!(ledger, lent(), "without a copy nobody takes over");
    ledger.grant("b", &Request::TakeOver { number: 2 }, Some(77));
    assert_eq!(ledger.holder(), Some("b"));
    assert_eq!(ledger.member("a").unwrap().taken_at, Some(77));
    assert_eq!(ledger.takeover.unwrap().from, "host-a");
}

#[test]
fn a_volume_is_passed_on_only_to_a_node_that_keeps_its_copy() {
    let pass_on = |to: &str| Request::PassOn {
        number: 2,
        to: to.to_owned(),
    };
    let mut ledger = lent();
    ledger.grant("a", &pass_on("c"), None);
    ledger.members[1].is_leaving = true;
    ledger.grant("a", &pass_on("b"), None);
    assert_eq!(ledger.holder(), Some("a"));
    ledger.members[1].is_leaving = false;
    ledger.grant("a", &pass_on("b"), None);
    assert_eq!((ledger.holder(), &ledger.takeover), (Some("b"), &None));
}

#[test]
fn an_image_is_a_mere_copy_only_if_the_next_writer_began_with_all_of_it() {
    assert!(!has_changes_of_its_own(Some(7), None), "passed on");
    assert!(!has_changes_of_its_own(Some(7), Some(7)), "ended cleanly");
    assert!(
        has_changes_of_its_own(Some(7), Some(6)),
        "an older copy took over"
    );
    assert!(has_changes_of_its_own(None, Some(6)), "died while mounted");
    assert!(has_changes_of_its_own(None, None));
}
