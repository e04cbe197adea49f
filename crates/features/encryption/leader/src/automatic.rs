//! Decides when the leader encrypts a swarm by itself, and describes the plain text until then. Pure.

use std::time::Duration;

use skep_objects::problems::{Level, Problem, list};
use tokio::time::Instant;

use crate::members::{Hindrance, Members};

/// The pause after a failed test doubles, from the first to the longest.
const FIRST_RETRY_PAUSE: Duration = Duration::from_secs(15);
const LONGEST_RETRY_PAUSE: Duration = Duration::from_secs(600);

/// The tests of the tunnel that have failed in this term.
#[derive(Debug, Clone, Default)]
pub(crate) struct FailedTests {
    /// Why the last one has failed; empty if none has.
    pub cause: String,
    count: u32,
    pub next_test: Option<Instant>,
}

impl FailedTests {
    pub fn record(&mut self, cause: String, now: Instant) {
        let pause = FIRST_RETRY_PAUSE.saturating_mul(2_u32.saturating_pow(self.count));
        self.cause = cause;
        self.count += 1;
        self.next_test = Some(now + pause.min(LONGEST_RETRY_PAUSE));
    }
}

/// Whether the leader begins a test now, in a swarm whose operator has not chosen plain text.
pub(crate) fn is_test_due(members: &Members, failed: &FailedTests, now: Instant) -> bool {
    let is_hindered = members.values().any(|member| member.hindrance.is_some());
    !members.is_empty() && !is_hindered && failed.next_test.is_none_or(|next| next <= now)
}

/// The problem of such a swarm while it is not encrypted. There is none if a test is about to begin.
pub(crate) fn plain_text_problem(
    members: &Members,
    failed: &FailedTests,
    is_upgrading: bool,
) -> Option<Problem> {
    if members.len() < 2 {
        return None;
    }
    let hindrance = members.values().filter_map(|member| member.hindrance).min();
    let (why, remedy) = match hindrance {
        Some(hindrance) => describe(hindrance, members),
        None if failed.cause.is_empty() => return None,
        None => (
            failed.cause.clone(),
            "open these ports, and the leader tries again by itself. `skep swarm update --encrypt` does so at once, \
             and accepts relayed paths",
        ),
    };
    Some(Problem {
        // The upgrade ends this by itself.
        level: if is_upgrading { Level::Odd } else { Level::Bad },
        check: crate::CHECK.to_owned(),
        source: "plain-text".to_owned(),
        text: "Traffic between nodes is not encrypted".to_owned(),
        why,
        advice: format!("{remedy}. To keep plain text, run `skep swarm update --encrypt=false`"),
        ..Problem::default()
    })
}

fn describe(hindrance: Hindrance, members: &Members) -> (String, &'static str) {
    let hindered = members
        .values()
        .filter(|member| member.hindrance == Some(hindrance));
    let names = list(hindered.map(|member| member.name.as_str()));
    match hindrance {
        Hindrance::Dockerd => (
            format!("dockerd runs on {names}"),
            "migrate with `skep adopt`",
        ),
        Hindrance::PendingMigration => (
            format!("the migration of {names} can still be undone"),
            "run `skep adopt --finish` there",
        ),
        Hindrance::EarlierProgram => (
            format!("an earlier version of skep runs on {names}"),
            "run `skep swarm upgrade`",
        ),
        Hindrance::PendingUpgrade => (
            format!("the upgrade of {names} is not final"),
            "wait until it is",
        ),
        Hindrance::NotReady => (
            format!("the paths of {names} cannot be tested"),
            "start or remove the nodes that are not ready",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::fixtures::swarm;

    #[test]
    fn the_leader_waits_for_every_node_and_names_the_first_cause() {
        let now = Instant::now();
        let failed = FailedTests::default();
        let mut members = swarm(&["m", "a", "b"], 0);
        assert!(is_test_due(&members, &failed, now));
        assert_eq!(plain_text_problem(&members, &failed, false), None);
        members.get_mut("a").unwrap().hindrance = Some(Hindrance::NotReady);
        members.get_mut("b").unwrap().hindrance = Some(Hindrance::PendingMigration);
        assert!(!is_test_due(&members, &failed, now));
        let problem = plain_text_problem(&members, &failed, false).unwrap();
        assert_eq!(problem.why, "the migration of b can still be undone");
        assert!(problem.needs_operator());
        assert!(
            !plain_text_problem(&members, &failed, true)
                .unwrap()
                .needs_operator()
        );
    }

    #[test]
    fn a_failed_test_is_a_problem_and_is_repeated_later() {
        let now = Instant::now();
        let members = swarm(&["m", "a"], 0);
        let mut failed = FailedTests::default();
        for _ in 0..100 {
            failed.record("a is silent".to_owned(), now);
        }
        assert_eq!(
            plain_text_problem(&members, &failed, false).unwrap().why,
            "a is silent"
        );
        assert!(!is_test_due(&members, &failed, now + FIRST_RETRY_PAUSE));
        assert!(is_test_due(&members, &failed, now + LONGEST_RETRY_PAUSE));
    }
}
