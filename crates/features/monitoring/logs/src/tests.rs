//! Hands generated logs over, and compares searches with a plain filter of the same lines.

use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::time::{Duration, SystemTime};

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use skep_engine::LogOptions;
use skep_engine::log_handover::{create_incoming_dir, incoming_dir, kept_dir};
use skep_objects::kept_logs::{LogEntry, LogLine, LogPolicy, LogTime, ServiceLogPolicy};

use crate::search::Search;
use crate::{Archive, Pattern, Query};

const WORDS: [&str; 9] = [
    "GET", "error", "Error", "<a>", "\"x\"", "é", "a\\b", "stdout", "500",
];
const PATTERNS: [&str; 12] = [
    "error",
    "(?i)ERROR",
    "<a>",
    "\"x\" GET",
    "é",
    r"a\\b",
    "^stdout",
    "500$",
    "GET|é 500",
    r"\d+ error",
    "time",
    "e.*r 5",
];

fn line(task: usize, time: SystemTime, text: String, is_stderr: bool) -> LogLine {
    LogLine {
        time: LogTime(time),
        service: "web".to_owned(),
        task: format!("task{task}"),
        slot: 1,
        task_began: None,
        node: String::new(),
        is_stderr,
        text,
        attrs: [].into(),
    }
}

fn json(lines: &[LogLine]) -> String {
    let json = |line: &LogLine| {
        let stream = if line.is_stderr { "stderr" } else { "stdout" };
        let json = serde_json::json!({"log": line.text, "stream": stream, "time": line.time});
        // As the shim escapes.
        format!("{json}\n")
            .replace('<', r"\u003c")
            .replace('>', r"\u003e")
    };
    lines.iter().map(json).collect()
}

fn hand_over(root: &Path, name: &str, content: &[u8]) {
    create_incoming_dir(root).unwrap();
    fs::write(incoming_dir(root).join(name), content).unwrap();
}

fn everything() -> Query {
    Query {
        services: vec!["web".to_owned()],
        task: None,
        options: LogOptions {
            stdout: true,
            stderr: true,
            ..LogOptions::default()
        },
        pattern: None,
    }
}

/// The lines, and the last entry.
fn run(mut search: Search) -> (Vec<LogLine>, LogEntry) {
    let mut lines = Vec::new();
    loop {
        for entry in search.take_turn() {
            match entry {
                LogEntry::Line(line) => {
                    assert!(line.task_began.is_some_and(|began| began <= line.time));
                    lines.push(LogLine {
                        task_began: None,
                        ..line
                    });
                }
                end => return (lines, end),
            }
        }
    }
}

fn plan(archive: &Archive, query: Query) -> Search {
    Search::plan(archive, query, Vec::new(), [].into()).unwrap()
}

fn find(archive: &Archive, query: Query) -> Vec<LogLine> {
    run(plan(archive, query)).0
}

fn numbered(count: u64) -> Vec<LogLine> {
    let start = SystemTime::now() - Duration::from_secs(60);
    (0..count)
        .map(|number| {
            line(
                0,
                start + Duration::from_micros(number),
                format!("line {number}\n"),
                false,
            )
        })
        .collect()
}

#[test]
fn a_search_finds_what_a_filter_of_all_lines_finds() {
    let start = SystemTime::now() - Duration::from_secs(3600);
    for seed in 0..8 {
        let mut random = StdRng::seed_from_u64(seed);
        let root = tempfile::tempdir().unwrap();
        let mut all = Vec::new();
        for second in 0..300 {
            let words = Vec::from_iter((0..3).map(|_| *WORDS.choose(&mut random).unwrap()));
            let text = format!("{}\n", words.join(" "));
            all.push(line(
                random.random_range(0..3),
                start + Duration::from_secs(second),
                text,
                random.random(),
            ));
        }
        for task in ["task0", "task1", "task2"] {
            let own = Vec::from_iter(all.iter().filter(|line| line.task == task).cloned());
            for (number, part) in own.chunks(random.random_range(5..60)).enumerate() {
                hand_over(
                    root.path(),
                    &format!("web.{task}.1.{number}"),
                    json(part).as_bytes(),
                );
            }
        }
        let archive = Archive::new(root.path());
        for pattern in PATTERNS.map(Some).into_iter().chain([None; 4]) {
            let mut time = || {
                random
                    .random_bool(0.5)
                    .then(|| start + Duration::from_secs(random.random_range(0..300)))
            };
            let options = LogOptions {
                since: time(),
                until: time(),
                tail: random.random_bool(0.4).then(|| random.random_range(0..40)),
                stdout: random.random_bool(0.8),
                ..everything().options
            };
            let regex = regex::Regex::new(pattern.unwrap_or_default()).unwrap();
            let mut expected = all.clone();
            expected.retain(|line| {
                let is_in_period = Some(line.time.0) >= options.since
                    && options.until.is_none_or(|until| line.time.0 <= until);
                is_in_period
                    && (line.is_stderr || options.stdout)
                    && regex.is_match(line.text.trim_end())
            });
            let matching = expected.clone();
            expected.retain(|line| {
                let later = matching
                    .iter()
                    .filter(|other| other.task == line.task && other.time > line.time);
                options.tail.is_none_or(|tail| later.count() < tail)
            });
            let described = format!("seed {seed}, {pattern:?}, {options:?}");
            let pattern = pattern.map(|pattern| Pattern::new(pattern).unwrap());
            assert_eq!(
                find(
                    &archive,
                    Query {
                        options,
                        pattern,
                        ..everything()
                    }
                ),
                expected,
                "{described}"
            );
        }
    }
}

#[test]
fn a_file_that_is_collected_again_after_a_crash_is_kept_once() {
    let root = tempfile::tempdir().unwrap();
    // More than one segment.
    let lines = numbered(60_000);
    for _ in 0..2 {
        hand_over(root.path(), "web.task0.1.0", json(&lines).as_bytes());
        assert!(find(&Archive::new(root.path()), everything()) == lines);
    }
    assert_eq!(
        fs::read_dir(kept_dir(root.path()).join("web"))
            .unwrap()
            .count(),
        2
    );
    assert_eq!(fs::read_dir(incoming_dir(root.path())).unwrap().count(), 0);
}

#[test]
fn damage_loses_only_what_is_damaged_and_is_reported() {
    let root = tempfile::tempdir().unwrap();
    let lines = numbered(30);
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(json(&lines[..10]).as_bytes()).unwrap();
    let gzip = gzip.finish().unwrap();
    hand_over(root.path(), "web.task0.1.0.gz", &gzip[..gzip.len() - 4]);
    hand_over(
        root.path(),
        "web.task0.1.1",
        format!("\0\0\n{}{{\"log", json(&lines[10..20])).as_bytes(),
    );
    hand_over(root.path(), "web.task0.1.2", json(&lines[20..]).as_bytes());
    let archive = Archive::new(root.path());
    assert_eq!(find(&archive, everything()), lines);

    fs::write(&archive.segments("web").unwrap()[0].0, "no zstd").unwrap();
    let (found, end) = run(plan(&archive, everything()));
    assert_eq!(found, lines[10..]);
    assert!(
        format!("{end:?}").contains("log of task task0 cannot be read"),
        "{end:?}"
    );
}

#[test]
fn a_purge_also_covers_lines_that_are_handed_over_later() {
    let root = tempfile::tempdir().unwrap();
    let mut lines = numbered(4);
    hand_over(root.path(), "web.task0.1.0", json(&lines[..2]).as_bytes());
    Archive::new(root.path()).purge("web").unwrap();
    assert!(!kept_dir(root.path()).join("web").exists());
    lines[3].time = LogTime(SystemTime::now() + Duration::from_secs(1));
    hand_over(root.path(), "web.task0.1.1", json(&lines[2..]).as_bytes());
    assert_eq!(find(&Archive::new(root.path()), everything()), lines[3..]);
}

#[test]
fn a_search_that_runs_out_of_time_says_where_to_resume() {
    let root = tempfile::tempdir().unwrap();
    let lines = numbered(2000);
    hand_over(root.path(), "web.task0.1.0", json(&lines).as_bytes());
    let mut search = plan(&Archive::new(root.path()), everything());
    let sent = search.take_turn().len();
    search.time_left = Duration::ZERO;
    let end = LogEntry::End {
        error: String::new(),
        resume_at: Some(lines[sent].time),
    };
    assert_eq!(run(search), (Vec::new(), end));
}

fn grep(archive: &Archive, pattern: &str) -> Vec<String> {
    let query = Query {
        pattern: Some(Pattern::new(pattern).unwrap()),
        ..everything()
    };
    Vec::from_iter(find(archive, query).into_iter().map(|line| line.text))
}

#[test]
fn a_pattern_is_matched_against_the_visible_text() {
    for text in [
        "\x1b[31mdisk\x1b[0m full\r\n",
        "10%\rdisk full\r\r\n",
        "disk x\x08full\n",
    ] {
        let root = tempfile::tempdir().unwrap();
        let lines = [line(0, SystemTime::now(), text.to_owned(), false)];
        hand_over(root.path(), "web.task0.1.0", json(&lines).as_bytes());
        assert_eq!(grep(&Archive::new(root.path()), "^disk full$"), [text]);
    }
}

#[test]
fn long_lines_are_found_whole_also_at_the_ends_of_blocks_and_segments() {
    let root = tempfile::tempdir().unwrap();
    let long = format!("error{}r-4711\n", "x".repeat(40_000));
    // More than one segment.
    let text = long.repeat(120);
    let parts = text.split_inclusive('\n').flat_map(|line| {
        let chunks = line.as_bytes().chunks(skep_lines::MAX_ENTRY_BYTES);
        chunks.map(|part| String::from_utf8(part.to_vec()).unwrap())
    });
    let entries = Vec::from_iter(parts.map(|part| line(0, SystemTime::now(), part, false)));
    hand_over(root.path(), "web.task0.1.0", json(&entries).as_bytes());
    let archive = Archive::new(root.path());
    for pattern in ["error.*r-4711", "r-4711"] {
        assert!(grep(&archive, pattern) == vec![long.clone(); 120]);
    }
}

#[test]
fn a_start_with_a_clock_that_is_a_year_ahead_deletes_nothing() {
    let root = tempfile::tempdir().unwrap();
    let written = SystemTime::now() - Duration::from_secs(365 * 24 * 3600);
    let lines = [line(0, written, "kept\n".to_owned(), false)];
    hand_over(root.path(), "web.task0.1.0", json(&lines).as_bytes());
    let last_reading = serde_json::to_vec(&crate::gaps::Gaps::new(written)).unwrap();
    fs::write(kept_dir(root.path()).join("clock.json"), last_reading).unwrap();
    for _start in 0..2 {
        assert_eq!(find(&Archive::new(root.path()), everything()), lines);
    }
}

#[test]
fn a_service_that_the_leader_does_not_know_keeps_its_own_retention() {
    let root = tempfile::tempdir().unwrap();
    let day = Duration::from_secs(24 * 3600);
    let own = ServiceLogPolicy {
        keep: day * 90,
        purged_until: None,
    };
    let archive = Archive::new(root.path());
    let known = LogPolicy {
        services: [("web".to_owned(), own)].into(),
        ..LogPolicy::default()
    };
    archive.set_policy(known).unwrap();
    let lines = [line(
        0,
        SystemTime::now() - day * 30,
        "kept\n".to_owned(),
        false,
    )];
    hand_over(root.path(), "web.task0.1.0", json(&lines).as_bytes());
    assert_eq!(find(&archive, everything()), lines);
    archive.set_policy(LogPolicy::default()).unwrap();
    assert_eq!(find(&archive, everything()), lines);
}
