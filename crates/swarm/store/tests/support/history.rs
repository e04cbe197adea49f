//! The clients' requests and answers, and the check that one order of events explains them.
//!
//! Clients append unique numbers to one list, so the final list is the order of events. An
//! acknowledged append is in it once, after everything that its client saw, and after every append
//! that was acknowledged before its request. A refused append is not in the list. An append without
//! an answer may be in it once.

use std::collections::BTreeMap;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendResult {
    /// The append is in progress, or its result is unknown.
    Unknown,
    /// The append is committed after `before` others. Its client heard so at the time `at`.
    Acknowledged { before: usize, at: u64 },
    /// The append is not committed.
    Refused,
}

#[derive(Debug)]
struct Append {
    asked_at: u64,
    fate: AppendResult,
}

#[derive(Debug, Default)]
pub struct History(BTreeMap<u32, Append>);

impl History {
    /// Records a new append. Returns its number.
    pub fn ask(&mut self, now: u64) -> u32 {
        let number = u32::try_from(self.0.len()).unwrap() + 1;
        self.0.insert(
            number,
            Append {
                asked_at: now,
                fate: AppendResult::Unknown,
            },
        );
        number
    }

    pub fn learn(&mut self, number: u32, fate: AppendResult) {
        self.0.get_mut(&number).unwrap().fate = fate;
    }

    /// Whether an append was acknowledged.
    pub fn is_acknowledged(&self, number: u32) -> bool {
        let append = self.0.get(&number);
        append.is_some_and(|append| matches!(append.fate, AppendResult::Acknowledged { .. }))
    }

    /// Checks the final list. Returns the number of acknowledged appends.
    pub fn check(&self, list: &[u32]) -> usize {
        let mut places = BTreeMap::new();
        for (place, number) in list.iter().enumerate() {
            assert!(
                places.insert(*number, place).is_none(),
                "append {number} is there twice"
            );
            let append = self.0.get(number).expect("an append that nobody asked for");
            assert_ne!(
                append.fate,
                AppendResult::Refused,
                "append {number} was refused and is there"
            );
        }
        let mut acknowledged: Vec<(u64, usize)> = Vec::new();
        for (number, append) in &self.0 {
            if let AppendResult::Acknowledged { before, at } = append.fate {
                let place = places.get(number);
                let place =
                    *place.unwrap_or_else(|| panic!("acknowledged append {number} is lost"));
                assert_eq!(
                    place, before,
                    "append {number} saw another list than it was put on"
                );
                acknowledged.push((at, place));
            }
        }
        // The times increase with the numbers, so one pass finds the furthest known position for
        // each.
        acknowledged.sort_unstable();
        let (mut known, mut furthest) = (acknowledged.iter().peekable(), None);
        for (number, append) in &self.0 {
            while let Some((_, place)) = known.next_if(|(at, _)| *at < append.asked_at) {
                furthest = furthest.max(Some(*place));
            }
            if let Some(place) = places.get(number) {
                assert!(
                    furthest < Some(*place),
                    "append {number} went before one that was acknowledged before it was asked for"
                );
            }
        }
        acknowledged.len()
    }
}
