//! Lease rules for cases that the simulation rarely reaches.

use std::time::Duration;

use skep_lease::lease_state::Offer;
use skep_lease::{Lease, LeaseState, Message, Request, Saved, Writing};

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// A primary that was killed after saving its offer, but before sending it.
fn killed() -> LeaseState {
    let saved = Saved {
        lease: Some(Lease::first("one")),
        offer: Some(Offer {
            epoch: 1,
            to: "two".to_owned(),
            is_whole: false,
        }),
        has_entered: false,
    };
    LeaseState::new("one", saved, seconds(0))
}

#[test]
fn no_node_becomes_the_standby_before_it_has_granted_the_lease() {
    let mut lease_state = killed();
    let ask = Message::Ask {
        to: "two".to_owned(),
        epoch: 2,
    };
    assert_eq!(
        lease_state.tick(Some("two"), false, seconds(0)),
        std::slice::from_ref(&ask)
    );
    lease_state.granted("two", 2, seconds(0));
    let set_standby = Message::Change(Request::SetStandby {
        epoch: 1,
        standby: "two".to_owned(),
    });
    assert_eq!(
        lease_state.tick(Some("two"), false, seconds(1)),
        [ask, set_standby]
    );
    assert_eq!(lease_state.writing(seconds(1)), Writing::Until(seconds(5)));
}

#[test]
fn a_volume_that_was_given_away_is_not_written_to_before_it_is_back() {
    let mut lease_state = LeaseState::new("one", Saved::default(), seconds(0));
    lease_state.learn(&Lease::first("one"));
    assert_eq!(lease_state.writing(seconds(0)), Writing::Allowed);
    lease_state.hand_over("two").unwrap();
    assert_eq!(lease_state.writing(seconds(9)), Writing::Forbidden);
    let Message::Change(back) = lease_state.take_back() else {
        panic!("it asks the managers");
    };
    let lease = Lease::first("one").after("one", &back).unwrap();
    lease_state.learn(&lease);
    assert_eq!(lease_state.writing(seconds(9)), Writing::Allowed);
}
