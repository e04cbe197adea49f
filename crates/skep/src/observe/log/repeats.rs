//! Limits how often the same line is logged. Lines that differ only in their digits, or in the ids of tasks and containers,
//! are the same: these change with every retry.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hasher as _};
use std::time::{Duration, Instant};

/// How often a line is written within one [`WINDOW`].
const BURST: u64 = 10;
const WINDOW: Duration = Duration::from_secs(60);
/// With more different lines within a window, further ones are not limited.
const MAX_LINES: usize = 1024;
/// The ids of the swarm, and those of the engine.
const ID_LENGTHS: [usize; 2] = [25, 64];

/// The counts of recent lines, by their hash.
#[derive(Debug, Default)]
pub(super) struct Repeats(HashMap<u64, Window>);

#[derive(Debug)]
struct Window {
    begun: Instant,
    count: u64,
}

/// What to do with a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Write,
    /// Write it, and say that its repeats are dropped for the rest of the window.
    WriteLast,
    /// Write it, with the number of repeats that were dropped before it.
    WriteAfter(u64),
    Drop,
}

impl Repeats {
    pub fn count(&mut self, line: &[u8], now: Instant) -> Verdict {
        let key = key_of(line);
        if self.0.len() >= MAX_LINES && !self.0.contains_key(&key) {
            self.0.retain(|_, window| now < window.begun + WINDOW);
            if self.0.len() >= MAX_LINES {
                return Verdict::Write;
            }
        }
        let fresh = || Window {
            begun: now,
            count: 0,
        };
        let window = self.0.entry(key).or_insert_with(fresh);
        let mut dropped = 0;
        if now >= window.begun + WINDOW {
            dropped = std::mem::replace(window, fresh())
                .count
                .saturating_sub(BURST);
        }
        window.count += 1;
        match window.count {
            _ if dropped > 0 => Verdict::WriteAfter(dropped),
            ..BURST => Verdict::Write,
            BURST => Verdict::WriteLast,
            _ => Verdict::Drop,
        }
    }
}

fn key_of(line: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    let mut before: [&[u8]; 2] = [b""; 2];
    let words = line.split(|byte| !byte.is_ascii_alphanumeric());
    for word in words.filter(|word| !word.is_empty()) {
        let is_lasting = matches!(before, [b"node" | b"service" | b"network", b"id"]);
        if is_lasting || !ID_LENGTHS.contains(&word.len()) {
            let letters = word.iter().filter(|byte| !byte.is_ascii_digit());
            letters.for_each(|byte| hasher.write_u8(*byte));
        }
        before = [before[1], word];
    }
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_line_is_limited_and_counted_and_others_are_not() {
        let (mut repeats, begun) = (Repeats::default(), Instant::now());
        let line = |number: u64| format!("WARN no route delay={number}ms").into_bytes();
        let verdicts: Vec<Verdict> = (0..100).map(|it| repeats.count(&line(it), begun)).collect();
        assert_eq!(verdicts[..9], [Verdict::Write; 9]);
        assert_eq!(verdicts[9], Verdict::WriteLast);
        assert_eq!(verdicts[10..], [Verdict::Drop; 90]);
        assert_eq!(repeats.count(b"WARN no disk", begun), Verdict::Write);
        assert_eq!(
            repeats.count(&line(0), begun + WINDOW),
            Verdict::WriteAfter(90)
        );
        assert_eq!(repeats.count(&line(0), begun + WINDOW), Verdict::Write);
    }

    #[test]
    fn the_tasks_of_a_crash_loop_are_one_line_and_nodes_are_not() {
        let key = |kind: &str, letter: &str| {
            key_of(format!("WARN {kind}.id=\"{}\"", letter.repeat(25)).as_bytes())
        };
        assert_eq!(key("task", "a"), key("task", "b"));
        assert_ne!(key("node", "a"), key("node", "b"));
    }

    #[test]
    fn memory_is_bounded_and_a_flood_stays_limited() {
        let (mut repeats, now) = (Repeats::default(), Instant::now());
        (0..BURST).for_each(|_| _ = repeats.count(b"flood", now));
        for length in 100..2 * MAX_LINES {
            assert_eq!(repeats.count(&vec![b'x'; length], now), Verdict::Write);
        }
        assert_eq!(repeats.0.len(), MAX_LINES);
        assert_eq!(repeats.count(b"flood", now), Verdict::Drop);
    }
}
