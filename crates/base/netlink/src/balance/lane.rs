//! Lanes. Each is a chain for services with the same number of backends, and has a counter of its own.
//!
//! Services that share a counter would disturb each other's round robin: if their connections
//! alternate, each service always gets the same backend. So each service has a counter of its own among
//! those for its number of backends. Only if more than a thousand services have the same number of
//! backends, the others choose at random, because every change of chains makes the kernel check all of
//! them.

use std::collections::{BTreeMap, BTreeSet};

use crate::nft::{BackendOrder, Element, Value};

/// How much of a lane's number is its counter.
const COUNTER_BITS: u32 = 10;
/// The lane of a size that chooses backends at random; counters are below it.
const RANDOM: u16 = (1 << COUNTER_BITS) - 1;
/// Lanes up to this size are created in advance and kept, because every change of chains makes the
/// kernel check all of them.
const PREPARED_SIZE: u32 = 16;
/// How many of these may be idle, in addition to one for each that is in use.
const MAX_SPARE: usize = 16;
/// Larger lanes are kept while at most this many sizes have a spare one. A rolling update alternates between two sizes.
const MAX_SPARE_SIZES: usize = 16;

/// A chain that chooses one of `size` backends.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Lane {
    size: u32,
    counter: u16,
}

impl Lane {
    pub const NOBODY: Lane = Lane {
        size: 0,
        counter: 0,
    };

    pub fn number(self) -> u32 {
        self.size << COUNTER_BITS | u32::from(self.counter)
    }

    /// Its key in the map of chains.
    pub fn key(self) -> Element {
        Element::key(Value::number(self.number()))
    }

    /// Its element of the map of chains.
    pub fn to_chain(self) -> Element {
        Element::jump(Value::number(self.number()), &self.chain())
    }

    pub fn chain(self) -> String {
        match self.counter {
            _ if self == Lane::NOBODY => "nobody".to_owned(),
            RANDOM => format!("chance-{}", self.size),
            counter => format!("turn-{}-{counter}", self.size),
        }
    }

    /// In which order connections are given to its backends.
    pub fn order(self) -> BackendOrder {
        if self.counter == RANDOM {
            BackendOrder::Random
        } else {
            BackendOrder::RoundRobin
        }
    }

    /// The number of backends.
    pub fn size(self) -> u32 {
        self.size
    }

    fn is_shared(self) -> bool {
        self.size <= 1 || self.counter == RANDOM
    }
}

/// The lanes of one size.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct LanesOfSize {
    /// Counters, from 0 on.
    counters: u16,
    /// Unused counters.
    idle: BTreeSet<u16>,
    /// How many services share the lane without a counter. `None` if that lane does not exist.
    sharing: Option<usize>,
}

impl LanesOfSize {
    fn reserve(&mut self, size: u32) -> u16 {
        if self.idle.is_empty() {
            self.add_counters(size);
        }
        self.idle.pop_first().unwrap_or(RANDOM)
    }

    /// Doubles the number of counters, so that this happens rarely.
    fn add_counters(&mut self, size: u32) {
        let more = match size {
            ..=PREPARED_SIZE => self.counters.max(1),
            _ => 1,
        };
        let until = self.counters.saturating_add(more).min(RANDOM);
        self.idle.extend(self.counters..until);
        self.counters = until;
    }

    /// The last counter, if it is one too many.
    fn surplus(&mut self, size: u32, keeps_large: bool) -> Option<u16> {
        let last = self.counters.checked_sub(1)?;
        let used = usize::from(self.counters) - self.idle.len();
        let spare = if size <= PREPARED_SIZE || keeps_large {
            used + MAX_SPARE
        } else {
            0
        };
        if self.idle.len() <= spare || !self.idle.remove(&last) {
            return None;
        }
        self.counters = last;
        Some(last)
    }
}

/// The lanes that are in the kernel, by size.
#[derive(Debug, Clone, Default)]
pub(super) struct Lanes(BTreeMap<u32, LanesOfSize>);

impl Lanes {
    /// Returns a lane for `size` backends, if possible the one that was used before.
    pub fn reserve(&mut self, size: usize, preferred: Option<Lane>) -> Lane {
        let size = u32::try_from(size).unwrap_or(u32::MAX);
        let size = size.min(u32::MAX >> COUNTER_BITS);
        if size == 0 {
            return Lane::NOBODY;
        }
        let lanes = self.0.entry(size).or_default();
        let preferred = preferred.filter(|lane| lane.size == size && !lane.is_shared());
        let counter = match preferred {
            _ if size == 1 => 0,
            Some(lane) if lanes.idle.remove(&lane.counter) => lane.counter,
            _ => lanes.reserve(size),
        };
        let lane = Lane { size, counter };
        if lane.is_shared() {
            *lanes.sharing.get_or_insert_default() += 1;
        }
        lane
    }

    /// Gives a lane back.
    pub fn release(&mut self, lane: Lane) {
        let Some(lanes) = self.0.get_mut(&lane.size) else {
            return;
        };
        if !lane.is_shared() {
            lanes.idle.insert(lane.counter);
        } else if let Some(sharing) = &mut lanes.sharing {
            *sharing = sharing.saturating_sub(1);
        }
    }

    /// Whether the kernel has it.
    pub fn has(&self, lane: Lane) -> bool {
        self.0.get(&lane.size).is_some_and(|lanes| match lane {
            lane if lane.is_shared() => lanes.sharing.is_some(),
            lane => lane.counter < lanes.counters,
        })
    }

    fn iter(&self) -> impl Iterator<Item = Lane> + '_ {
        self.0.iter().flat_map(|(&size, lanes)| {
            let shared = if size == 1 { 0 } else { RANDOM };
            let shared = lanes.sharing.map(|_| shared);
            let counters = (0..lanes.counters).chain(shared);
            counters.map(move |counter| Lane { size, counter })
        })
    }

    /// Lanes that were not there before.
    pub fn made_since<'a>(&'a self, before: &'a Lanes) -> impl Iterator<Item = Lane> + 'a {
        self.iter().filter(|lane| !before.has(*lane))
    }

    /// Removes unused lanes that are not to be kept, and returns them.
    pub fn clean_up(&mut self) -> Vec<Lane> {
        let mut gone = Vec::new();
        let large = self.0.range(PREPARED_SIZE + 1..).map(|(_, lanes)| lanes);
        let with_spare = large.filter(|it| it.idle.contains(&it.counters.saturating_sub(1)));
        let keeps_large = with_spare.count() <= MAX_SPARE_SIZES;
        for (&size, lanes) in &mut self.0 {
            while let Some(counter) = lanes.surplus(size, keeps_large) {
                gone.push(Lane { size, counter });
            }
            if size > PREPARED_SIZE && lanes.sharing == Some(0) {
                lanes.sharing = None;
                let counter = RANDOM;
                gone.push(Lane { size, counter });
            }
        }
        self.0.retain(|_, lanes| *lanes != LanesOfSize::default());
        gone
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn services_of_one_size_have_a_counter_each() {
        let mut lanes = Lanes::default();
        let taken: Vec<Lane> = (0..100).map(|_| lanes.reserve(3, None)).collect();
        let counters: Vec<u16> = taken.iter().map(|lane| lane.counter).collect();
        assert_eq!(counters, (0..100).collect::<Vec<_>>());
        assert!(
            taken
                .iter()
                .all(|lane| lane.order() == BackendOrder::RoundRobin)
        );
        lanes.release(taken[5]);
        assert_eq!(lanes.reserve(3, Some(taken[5])), taken[5]);
        lanes.release(taken[7]);
        assert_eq!(lanes.reserve(3, None), taken[7]);
    }

    #[test]
    fn beyond_a_thousand_backends_are_taken_by_chance() {
        let mut lanes = Lanes::default();
        let taken: Vec<Lane> = (0..1025).map(|_| lanes.reserve(2, None)).collect();
        assert_eq!(taken[1022].order(), BackendOrder::RoundRobin);
        assert_eq!(taken[1023].order(), BackendOrder::Random);
        assert_eq!(taken[1024], taken[1023]);
        let numbers: BTreeSet<u32> = taken.iter().map(|lane| lane.number()).collect();
        assert_eq!(numbers.len(), 1024);
    }

    #[test]
    fn chains_are_made_seldom() {
        let mut lanes = Lanes::default();
        let mut makings = 0;
        for _ in 0..1000 {
            let before = lanes.clone();
            lanes.reserve(4, None);
            assert_eq!(lanes.clean_up(), []);
            makings += usize::from(lanes.made_since(&before).next().is_some());
        }
        assert_eq!(makings, 11);
    }

    #[test]
    fn one_backend_or_none_needs_no_counter() {
        let mut lanes = Lanes::default();
        assert_eq!(lanes.reserve(1, None), lanes.reserve(1, None));
        assert_eq!(lanes.reserve(0, None), Lane::NOBODY);
        assert_eq!(lanes.made_since(&Lanes::default()).count(), 1);
    }

    #[test]
    fn a_rolling_update_changes_no_chain_after_its_first_step() {
        for size in [3, 10, 17, 900] {
            let mut lanes = Lanes::default();
            let mut lane = lanes.reserve(size, None);
            for step in 1..20 {
                let before = lanes.clone();
                lanes.release(lane);
                lane = lanes.reserve(size - step % 2, Some(lane));
                assert_eq!(lanes.clean_up(), []);
                assert_eq!(lanes.made_since(&before).count(), usize::from(step == 1));
            }
        }
    }

    #[test]
    fn spare_lanes_are_limited() {
        let mut lanes = Lanes::default();
        for size in 100..900 {
            let lane = lanes.reserve(size, None);
            lanes.release(lane);
            lanes.clean_up();
            assert!(lanes.iter().count() <= MAX_SPARE_SIZES);
        }
        let mut lanes = Lanes::default();
        let many: Vec<Lane> = (0..200).map(|_| lanes.reserve(2, None)).collect();
        many.into_iter().for_each(|lane| lanes.release(lane));
        lanes.clean_up();
        assert_eq!(lanes.iter().count(), MAX_SPARE, "not for ever");
    }
}
