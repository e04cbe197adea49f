//! Tells a lost quorum from an election.

use skep_objects::problems::{Problem, Subject};

/// One minute. Checks are counted instead of time, so that a stall of this host does not count.
const ELECTION_CHECKS: u32 = 12;

/// How many checks in a row have found no leader.
#[derive(Debug, Default)]
pub(crate) struct Leaderless(u32);

impl Leaderless {
    /// `why` is `None` while the manager with this id and name has a leader.
    pub fn check(&mut self, id: &str, name: &str, why: Option<String>) -> Option<Problem> {
        let Some(why) = why else {
            self.0 = 0;
            return None;
        };
        self.0 = self.0.saturating_add(1);
        (self.0 > ELECTION_CHECKS).then(|| Problem {
            check: "quorum".to_owned(),
            text: format!("The manager {name} has lost the quorum"),
            why,
            // Not the node, which may still have other problems when this one is resolved.
            about: vec![Subject::new("swarm", id, &format!("the quorum at {name}"))],
            ..Problem::default()
        })
    }
}
