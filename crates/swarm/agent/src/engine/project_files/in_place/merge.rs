//! A three-way merge of lines. Unlike in Git, changes to adjacent lines do not conflict: users and programs both append to files.

use std::ops::Range;
use std::time::{Duration, Instant};

use similar::{Algorithm, DiffTag, capture_diff_slices_deadline};

/// After this, the rest of a file counts as one change.
const DIFF_TIMEOUT: Duration = Duration::from_secs(1);

/// `None` if both have changed the same line, or inserted at the same place.
pub(super) fn merge(base: &[u8], ours: &[u8], theirs: &[u8]) -> Option<Vec<u8>> {
    if ours == base || ours == theirs {
        return Some(theirs.to_vec());
    }
    let base = lines(base);
    let our_changes = changes(&base, ours, DIFF_TIMEOUT);
    let their_changes = changes(&base, theirs, DIFF_TIMEOUT);
    let mut all = [our_changes, their_changes].concat();
    all.sort_by_key(|(range, _)| (range.start, range.end));
    if !all.is_sorted_by(|(first, _), (second, _)| first.end <= second.start && first != second) {
        return None;
    }
    let (mut merged, mut next) = (Vec::new(), 0);
    for (range, text) in all {
        append(&mut merged, &base.get(next..range.start)?.concat());
        append(&mut merged, &text);
        next = range.end;
    }
    append(&mut merged, &base.get(next..)?.concat());
    Some(merged)
}

fn lines(text: &[u8]) -> Vec<&[u8]> {
    text.split_inclusive(|it| *it == b'\n').collect()
}

/// Ranges of `base`, and what `changed` has in their place.
fn changes(base: &[&[u8]], changed: &[u8], timeout: Duration) -> Vec<(Range<usize>, Vec<u8>)> {
    let changed = lines(changed);
    let deadline = Instant::now() + timeout;
    let (mut all, mut next) = (Vec::new(), 0);
    // `Myers` has heuristics that count unchanged lines between large changes as changed, which would cause conflicts.
    for step in capture_diff_slices_deadline(Algorithm::RawMyers, base, &changed, Some(deadline)) {
        let range = next..next + step.old_range().len();
        next = range.end;
        if step.tag() != DiffTag::Equal {
            let text = changed.get(step.new_range()).unwrap_or_default().concat();
            all.push((range, text));
        }
    }
    all
}

/// What was the last line may lack its newline.
fn append(text: &mut Vec<u8>, lines: &[u8]) {
    if !lines.is_empty() && text.last().is_some_and(|it| *it != b'\n') {
        text.push(b'\n');
    }
    text.extend(lines);
}

#[cfg(test)]
mod tests {
    use rand::prelude::*;

    use super::*;

    #[test]
    fn only_changes_at_the_same_place_conflict() {
        for (base, ours, theirs, merged) in [
            ("a\nb\n", "a\nb\nc\n", "a\n", Some("a\nc\n")),
            ("a\nb\n", "a\nb\nc\n", "a", Some("a\nc\n")),
            ("a\r\nb\r\n", "A\r\nb\r\n", "a\r\nB\r\n", Some("A\r\nB\r\n")),
            ("a\n", "b\n", "b\n", Some("b\n")),
            ("a\n", "b\n", "c\n", None),
            ("a\n", "a\nb\n", "a\nc\n", None),
            ("a\nb\n", "a\nc\nb\n", "", None),
            ("x\na\nb\n", "a\nb\nx\n", "a\nb\n", None),
        ] {
            let found = merge(base.as_bytes(), ours.as_bytes(), theirs.as_bytes());
            assert_eq!(
                found.as_deref(),
                merged.map(str::as_bytes),
                "{ours:?} {theirs:?}"
            );
        }
    }

    #[test]
    fn unchanged_lines_in_a_rewritten_file_are_not_part_of_a_change() {
        const SECTIONS: usize = 100;
        let file = |value: &str| {
            let settings =
                |section: usize| (0..8).map(move |key| format!("{section}.{key}={value}\n"));
            let sections: Vec<String> = (0..SECTIONS)
                .map(|section| settings(section).collect())
                .collect();
            sections.join("#\n").into_bytes()
        };
        let base = file("old");
        // The result must not depend on the speed of the machine.
        let found = changes(&lines(&base), &file("new"), Duration::from_hours(1));
        let ranges: Vec<_> = found.into_iter().map(|(range, _)| range).collect();
        let expected: Vec<_> = (0..SECTIONS)
            .map(|section| section * 9..section * 9 + 8)
            .collect();
        assert_eq!(ranges, expected);
    }

    #[test]
    fn changes_to_different_lines_are_all_kept() {
        for seed in 0..500 {
            let mut random = StdRng::seed_from_u64(seed);
            let [mut base, mut ours, mut theirs, mut both] = [const { Vec::<u8>::new() }; 4];
            for line in 0..random.random_range(0..12) {
                let old = format!("{line}\n");
                let new = format!("new {line}\n").repeat(random.random_range(0..3));
                let side = random.random_range(0..3);
                base.extend(old.bytes());
                for (text, is_changed) in [
                    (&mut ours, side == 1),
                    (&mut theirs, side == 2),
                    (&mut both, side > 0),
                ] {
                    text.extend(if is_changed { &new } else { &old }.bytes());
                }
            }
            assert_eq!(merge(&base, &ours, &theirs), Some(both), "seed {seed}");
        }
    }
}
