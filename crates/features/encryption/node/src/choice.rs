//! Chooses the path to one node from rounds of probes. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use skep_objects::skep_v1::tunnel_path::State;

/// A path that has worked is given up after so many rounds without an answer.
const MAX_MISSES: u32 = 3;
/// A direct path that has failed is used again when it has answered in so many rounds in a row.
const HOLD_ROUNDS: u32 = 5;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Path {
    Direct,
    /// Through the manager with this id.
    Relay(String),
}

/// The paths that have answered in one round, with their round-trip times.
pub(crate) type Answers = BTreeMap<Path, Duration>;

#[derive(Debug, Clone)]
pub(crate) struct PathChoice {
    current: Path,
    /// `None` until the current path has answered.
    round_trip: Option<Duration>,
    /// Rounds in a row in which the current path has not answered.
    misses: u32,
    /// The same for the direct path, and the rounds in a row in which it has answered.
    direct_misses: u32,
    direct_answers: u32,
    has_direct_failed: bool,
}

impl Path {
    pub fn relay(&self) -> Option<&str> {
        match self {
            Self::Direct => None,
            Self::Relay(id) => Some(id),
        }
    }
}

impl PathChoice {
    /// Begins with the path of an earlier daemon, or with the direct one.
    pub fn new(relay: Option<String>) -> Self {
        Self {
            current: relay.map_or(Path::Direct, Path::Relay),
            round_trip: None,
            misses: 0,
            direct_misses: 0,
            direct_answers: 0,
            has_direct_failed: false,
        }
    }

    pub fn current(&self) -> &Path {
        &self.current
    }

    pub fn round_trip(&self) -> Duration {
        self.round_trip.unwrap_or_default()
    }

    pub fn state(&self) -> State {
        if self.misses >= MAX_MISSES {
            State::Unreachable
        } else if self.round_trip.is_some() {
            State::Working
        } else {
            State::Testing
        }
    }

    /// Whether the current path has answered in the last round.
    pub fn has_answered(&self) -> bool {
        self.round_trip.is_some() && self.misses == 0
    }

    /// Whether to try other endpoints for the direct path. One lost probe is no reason to disturb a path that has worked.
    pub fn needs_endpoint(&self) -> bool {
        let is_in_use = self.current == Path::Direct && self.round_trip.is_some();
        self.direct_misses > u32::from(is_in_use)
    }

    /// The paths to probe in the next round: always the direct one, and all relays while the current path is in doubt.
    pub fn paths_to_probe(&self, relays: &[String]) -> Vec<Path> {
        let is_in_doubt = self.misses > 0 || !self.is_offered(relays);
        let probed = relays
            .iter()
            .filter(|id| is_in_doubt || self.current.relay() == Some(id));
        let probed = probed.cloned().map(Path::Relay);
        [Path::Direct].into_iter().chain(probed).collect()
    }

    /// Takes the answers of a round, and changes the path if the rules say so.
    pub fn record(&mut self, answers: &Answers, relays: &[String]) {
        if answers.contains_key(&Path::Direct) {
            self.direct_answers = self.direct_answers.saturating_add(1);
            self.direct_misses = 0;
        } else {
            self.direct_misses = self.direct_misses.saturating_add(1);
            self.direct_answers = 0;
        }
        if !answers.contains_key(&self.current) {
            self.misses = self.misses.saturating_add(1);
        }
        let has_worked = self.round_trip.is_some() && self.is_offered(relays);
        let is_given_up =
            !answers.contains_key(&self.current) && (!has_worked || self.misses >= MAX_MISSES);
        let hold = if self.has_direct_failed {
            HOLD_ROUNDS
        } else {
            1
        };
        if self.direct_answers >= hold {
            self.current = Path::Direct;
        } else if is_given_up && let Some(best) = best_of(answers) {
            self.has_direct_failed |= has_worked && self.current == Path::Direct;
            self.current = best.clone();
        }
        if let Some(round_trip) = answers.get(&self.current) {
            self.round_trip = Some(*round_trip);
            self.misses = 0;
        }
    }

    /// False if the current relay is no manager any more.
    fn is_offered(&self, relays: &[String]) -> bool {
        self.current
            .relay()
            .is_none_or(|current| relays.iter().any(|id| id == current))
    }
}

/// The direct path, or else the fastest relay.
fn best_of(answers: &Answers) -> Option<&Path> {
    let ranked = answers
        .iter()
        .min_by_key(|(path, time)| (**path != Path::Direct, **time));
    ranked.map(|(path, _)| path)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Runs a round in which these paths work: `d` is the direct one, and `1` is a faster relay than `2`. Returns the choice.
    fn round(choice: &mut PathChoice, working: &str) -> char {
        let relays = ["1".to_owned(), "2".to_owned()];
        let name = |path: &Path| path.relay().map_or('d', |id| id.chars().next().unwrap());
        let probed = choice.paths_to_probe(&relays).into_iter();
        let answers = probed
            .filter(|path| working.contains(name(path)))
            .map(|path| {
                let time = Duration::from_millis(u32::from(name(&path)).into());
                (path, time)
            });
        choice.record(&answers.collect(), &relays);
        match choice.state() {
            State::Working => name(choice.current()),
            State::Testing => '?',
            State::Unreachable => '!',
        }
    }

    #[track_caller]
    fn check(rounds: &str, expected: &str) {
        let mut choice = PathChoice::new(None);
        let chosen: String = rounds
            .split(' ')
            .map(|working| round(&mut choice, working))
            .collect();
        assert_eq!(chosen, expected);
    }

    #[test]
    fn a_new_node_is_relayed_until_its_direct_path_first_answers() {
        check("12 12 12 d12", "?11d");
    }

    #[test]
    fn two_lost_probes_change_nothing() {
        check("d12 12 12 d12", "dddd");
    }

    #[test]
    fn a_direct_path_that_has_failed_must_hold_before_it_is_used_again() {
        check(
            "d12 12 12 12 d12 d12 12 d12 d12 d12 d12 d12",
            "ddd11111111d",
        );
    }

    #[test]
    fn a_failed_relay_is_replaced_and_does_not_take_over_again() {
        check("12 12 2 2 2 12 12", "?111222");
    }

    #[test]
    fn a_node_without_any_path_is_unreachable_until_one_answers() {
        check("d - - - 2", "ddd!2");
    }

    #[test]
    fn a_demoted_relay_is_left_at_once() {
        let mut choice = PathChoice::new(Some("1".to_owned()));
        round(&mut choice, "12");
        let relays = ["2".to_owned()];
        let other = Path::Relay("2".to_owned());
        assert!(choice.paths_to_probe(&relays).contains(&other));
        choice.record(&[(other.clone(), Duration::ZERO)].into(), &relays);
        assert_eq!(choice.current(), &other);
    }

    proptest! {
        #[test]
        fn whatever_came_before_a_working_path_is_found_in_three_rounds(
            before in proptest::collection::vec("d?1?2?", 0..30),
            working in "d1?2?|12?|2",
        ) {
            let mut choice = PathChoice::new(None);
            for paths in &before {
                round(&mut choice, paths);
            }
            let chosen: Vec<char> = (0..8).map(|_| round(&mut choice, &working)).collect();
            prop_assert!(chosen[2..].iter().all(|path| working.contains(*path)), "{chosen:?}");
            prop_assert_eq!(chosen[7] == 'd', working.contains('d'));
        }
    }
}
