//! Chooses the release that leaves a full history.

use crate::records::{Progress, VolumeBackup};

/// The newest release stays, and so does the last good one. Of the others it takes the one that rollbacks miss least.
pub fn choose(newest_first: &[Progress]) -> Option<&Progress> {
    let last_good = newest_first.iter().position(Progress::is_good);
    let candidates = (1..newest_first.len()).filter(|index| Some(*index) != last_good);
    let loss = |index: &usize| {
        let release = &newest_first[*index].release;
        let has_run = |earlier: &Progress| !earlier.release.changed.is_empty();
        (
            has_first_backup(newest_first, *index, Progress::is_good)
                || hides_older_data(newest_first, *index),
            has_first_backup(newest_first, *index, has_run),
            // Neither repeated nor failed deployments may displace the target of a rollback.
            !release.changed.is_empty(),
            release.number,
        )
    };
    candidates
        .min_by_key(loss)
        .map(|index| &newest_first[index])
}

/// Whether the release has a volume's first backup after a target. A rollback to that would otherwise get a later backup,
/// which has what this release's migration has done.
fn has_first_backup(
    newest_first: &[Progress],
    index: usize,
    is_target: impl Fn(&Progress) -> bool,
) -> bool {
    let earlier = &newest_first[index + 1..];
    let Some(target) = earlier.iter().position(is_target) else {
        return false;
    };
    let between = Vec::from_iter(earlier[..target].iter().flat_map(Progress::made_backups));
    let is_first = |own: &VolumeBackup| !between.iter().any(|other| other.is_of_same_volume(own));
    newest_first[index].made_backups().any(is_first)
}

/// Whether a rollback with data returns to the release by default, and would go further back without it.
fn hides_older_data(newest_first: &[Progress], index: usize) -> bool {
    let has_backups = |release: &Progress| release.made_backups().next().is_some();
    let Some(undone) = newest_first.iter().position(has_backups) else {
        return false;
    };
    let mut targets = (undone + 1..newest_first.len()).filter(|at| newest_first[*at].is_good());
    targets.next() == Some(index) && targets.next().is_some()
}

#[cfg(test)]
mod tests {
    use skep_objects::release::State;

    use super::*;

    /// The oldest release comes first. It is `g`ood or has `f`ailed, in upper case if it has changed services, and has a
    /// backup with `b`. The one that has to leave has `!`.
    fn check(history: &str) {
        let read = |(number, word): (u64, &str)| {
            let mut progress = Progress::default();
            progress.release.number = number;
            progress.release.state = State::Failed;
            if word.contains(['g', 'G']) {
                progress.release.state = State::Succeeded;
                progress.final_versions.insert("db".to_owned(), 1);
            }
            if word.contains(['F', 'G']) {
                progress.release.changed.push("db".to_owned());
            }
            if word.contains('b') {
                progress.backups.push(VolumeBackup {
                    id: Some(number.to_string()),
                    ..VolumeBackup::default()
                });
            }
            progress
        };
        let numbered = || (0..).zip(history.split(' '));
        let mut releases = Vec::from_iter(numbered().map(read));
        releases.reverse();
        let expected = numbered().find(|(_, word)| word.ends_with('!'));
        assert_eq!(
            choose(&releases).map(|progress| progress.release.number),
            expected.map(|(number, _)| number),
            "{history}"
        );
    }

    #[test]
    fn a_release_that_has_changed_nothing_leaves_first() {
        check("G G g! G");
        check("G G f! f");
        check("G! G G");
    }

    #[test]
    fn the_first_backup_after_a_target_stays_as_long_as_the_target() {
        check("G! G fb g");
        check("G! G fb fb");
        check("G G fb fb! fb");
        check("G Fb Fb! Fb Fb");
        check("fb! G G G");
    }

    #[test]
    fn an_eviction_never_makes_the_default_rollback_restore_older_data() {
        check("G! fb g Gb G");
    }
}
