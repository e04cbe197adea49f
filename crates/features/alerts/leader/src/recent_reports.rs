//! Keeps the problems that nodes report for a short time. A daemon that restarts needs seconds to find them again,
//! and that is no resolution.

use std::collections::BTreeMap;
use std::time::Duration;

use skep_objects::problems::{Problem, Subject};
use tokio::time::Instant;

const KEEP_TIME: Duration = Duration::from_secs(18);

/// By source and subjects, with when each was last listed.
#[derive(Debug, Default)]
pub(crate) struct RecentReports(BTreeMap<(String, Vec<Subject>), (Instant, Problem)>);

impl RecentReports {
    /// Returns `problems` with those that were reported recently.
    pub fn keep(&mut self, mut problems: Vec<Problem>, now: Instant) -> Vec<Problem> {
        self.0.retain(|_, (listed, _)| now - *listed < KEEP_TIME);
        for problem in problems.extract_if(.., |it| it.check == "features") {
            self.0.insert(
                (problem.source.clone(), problem.about.clone()),
                (now, problem),
            );
        }
        problems.extend(self.0.values().map(|(_, problem)| problem.clone()));
        problems
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_reported_problem_outlasts_a_short_gap() {
        let of = |check: &str| Problem {
            check: check.to_owned(),
            ..Problem::default()
        };
        let (mut recent, begun) = (RecentReports::default(), Instant::now());
        let both = vec![of("services"), of("features")];
        assert_eq!(recent.keep(both.clone(), begun), both);
        assert_eq!(
            recent.keep(Vec::new(), begun + KEEP_TIME / 2),
            [of("features")]
        );
        assert_eq!(recent.keep(Vec::new(), begun + KEEP_TIME), []);
    }
}
