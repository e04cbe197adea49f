//! Single rules of the loans, where a simulation would have to wait long for the case.

#![allow(clippy::unwrap_used)] // a test

use std::time::Duration;

use skep_lease::lease_state::Offer;
use skep_lease::{Message, Part, Request, Saved, Terms, Writing};

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// A holder that was killed after it had written down its offer, and before that had left.
fn killed() -> Part {
    let saved = Saved {
        terms: Some(Terms::first("one")),
        offer: Some(Offer {
            number: 1,
            to: "two".to_owned(),
            is_whole: false,
        }),
        has_entered: false,
    };
    Part::new("one", saved, seconds(0))
}

#[test]
fn nobody_becomes_the_lender_before_it_has_promised_anything() {
    let mut part = killed();
    let ask = Message::Ask {
        to: "two".to_owned(),
        number: 2,
    };
    assert_eq!(
        part.tick(Some("two"), false, seconds(0)),
        std::slice::from_ref(&ask)
    );
    part.promised("two", 2, seconds(0));
    let lend = Message::Change(Request::LendBy {
        number: 1,
        lender: "two".to_owned(),
    });
    assert_eq!(part.tick(Some("two"), false, seconds(1)), [ask, lend]);
    assert_eq!(part.writing(seconds(1)), Writing::Until(seconds(5)));
}

#[test]
fn a_volume_that_was_given_away_is_not_written_to_before_it_is_back() {
    let mut part = Part::new("one", Saved::default(), seconds(0));
    part.learn(&Terms::first("one"));
    assert_eq!(part.writing(seconds(0)), Writing::Allowed);
    part.pass_on("two").unwrap();
    assert_eq!(part.writing(seconds(9)), Writing::Forbidden);
    let Message::Change(back) = part.take_back() else {
        panic!("it asks the managers");
    };
    let terms = Terms::first("one").after("one", &back).unwrap();
    part.learn(&terms);
    assert_eq!(part.writing(seconds(9)), Writing::Allowed);
}
