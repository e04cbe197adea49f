//! Reads the lock that `swarm upgrade` holds.

use std::time::Duration;

use skep_objects::labels::UPGRADE_LOCK;
use skep_objects::problems::{Level, Problem};
use skep_objects::swarmkit::Config;
use skep_objects::timestamp::system_time;
use skep_objects::{UPGRADE_NODE_LABEL, UPGRADE_PROGRESS_LABEL};
use skep_store::View;

/// The command renews the lock while it waits. If it is killed, this is enough for the node's rollback.
const LEASE: Duration = Duration::from_secs(3 * 60);

/// A label of the lock, and whether its lease has expired.
fn label<'a>(view: &'a View, name: &str) -> Option<(&'a str, bool)> {
    let lock = view.by_name::<Config>(UPGRADE_LOCK).next()?;
    let value = lock.spec.as_ref()?.annotations.as_ref()?.labels.get(name)?;
    let age = system_time(lock.meta.as_ref()?.updated_at.as_ref()?).elapsed();
    Some((value, age.unwrap_or_else(|ahead| ahead.duration()) > LEASE))
}

/// The node whose daemon is being replaced. Its tasks run, so its silence does not mean that it is down.
pub fn restarting_node(view: &View) -> Option<&str> {
    label(view, UPGRADE_NODE_LABEL).and_then(|(node, has_expired)| (!has_expired).then_some(node))
}

pub fn problem(view: &View) -> Option<Problem> {
    let (progress, has_expired) = label(view, UPGRADE_PROGRESS_LABEL)?;
    let problem = Problem {
        level: Level::Odd,
        check: "upgrade".to_owned(),

        text: "The swarm is being upgraded".to_owned(),
        why: progress.to_owned(),
        ..Problem::default()
    };
    Some(match has_expired {
        false => problem,
        true => Problem {
            level: Level::Bad,
            text: "An upgrade of the swarm was interrupted".to_owned(),
            advice: format!(
                "run `skep config rm {UPGRADE_LOCK}`, and then `skep swarm upgrade` again"
            ),
            ..problem
        },
    })
}
