//! Networks that this member has joined, until the members on them have sent their entries.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// How long to wait for members that do not send their entries.
pub const JOIN_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug)]
struct Join {
    since: Instant,
    answered: BTreeSet<String>,
}

#[derive(Debug, Default)]
pub(crate) struct Joins(BTreeMap<String, Join>);

impl Joins {
    pub fn begin(&mut self, now: Instant, network: String) {
        let join = Join {
            since: now,
            answered: BTreeSet::new(),
        };
        self.0.insert(network, join);
    }

    /// A member has sent all entries of these networks.
    pub fn answered(&mut self, member: &str, networks: &[String]) {
        for network in networks {
            if let Some(join) = self.0.get_mut(network) {
                join.answered.insert(member.to_owned());
            }
        }
    }

    /// Ends the joins that no longer wait for any member, and returns their networks. `members` are those on a network.
    pub fn end<'a>(&mut self, now: Instant, members: impl Fn(&str) -> Vec<&'a str>) -> Vec<String> {
        let mut ended = Vec::new();
        self.0.retain(|network, join| {
            let has_answered = |member: &&str| join.answered.contains(*member);
            let is_over =
                now >= join.since + JOIN_TIMEOUT || members(network).iter().all(has_answered);
            ended.extend(is_over.then(|| network.clone()));
            !is_over
        });
        ended
    }

    pub fn is_under_way(&self, network: &str) -> bool {
        self.0.contains_key(network)
    }
}
