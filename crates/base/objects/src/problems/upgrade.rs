//! The problems of `swarm upgrade`.

use std::time::Duration;

use super::{Level, Problem};
use crate::labels::UPGRADE_LOCK;

/// How often the command renews its lock.
pub const RENEWAL_PERIOD: Duration = Duration::from_secs(20);
/// Two renewals were missed.
const OVERDUE: Duration = Duration::from_secs(45);
/// If the command is killed, this is enough for the node's rollback.
pub const LEASE: Duration = Duration::from_secs(3 * 60);

/// `age` is the time since the lock's last renewal.
#[must_use]
pub fn of_lock(progress: &str, age: Duration) -> Problem {
    let remedy =
        format!("run `skep config rm {UPGRADE_LOCK}`, and then `skep swarm upgrade` again");
    let (level, text, advice) = if age > LEASE {
        (
            Level::Bad,
            "An upgrade of the swarm was interrupted",
            remedy,
        )
    } else if age > OVERDUE {
        let advice = format!("it may be waiting for its manager. If it was killed, {remedy}");
        (
            Level::Odd,
            "The upgrade command has stopped reporting",
            advice,
        )
    } else {
        (Level::Odd, "The swarm is being upgraded", String::new())
    };
    Problem {
        level,
        check: "upgrade".to_owned(),
        text: text.to_owned(),
        why: progress.to_owned(),
        advice,
        ..Problem::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_without_renewals_is_first_a_warning_and_then_a_problem() {
        for (age, level, text) in [
            (RENEWAL_PERIOD * 2, Level::Odd, "is being upgraded"),
            (RENEWAL_PERIOD * 3, Level::Odd, "has stopped reporting"),
            (LEASE + RENEWAL_PERIOD, Level::Bad, "was interrupted"),
        ] {
            let problem = of_lock("node 1 of 3", age);
            assert_eq!(problem.level, level);
            assert!(problem.text.ends_with(text), "{problem:?}");
        }
    }
}
