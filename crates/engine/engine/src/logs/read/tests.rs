//! Logs that are read while they are written and rotated.

use std::path::Path;

use super::*;

fn line(n: usize) -> String {
    format!(
        "{{\"log\":\"line {n}\\n\",\"stream\":\"{}\",\"time\":\"2026-01-01T00:00:{n:02}Z\"}}\n",
        if n.is_multiple_of(2) {
            "stdout"
        } else {
            "stderr"
        }
    )
}

fn write(path: &Path, numbers: std::ops::Range<usize>) {
    std::fs::write(path, numbers.map(line).collect::<String>()).unwrap();
}

fn read(path: &Path, options: LogOptions) -> Vec<String> {
    let mut reader = LogReader::open(path.to_owned(), options).unwrap();
    let mut all = Vec::new();
    loop {
        let batch = reader.next_batch().unwrap();
        all.extend(
            batch
                .records
                .iter()
                .map(|record| String::from_utf8_lossy(&record.bytes).trim().to_owned()),
        );
        if batch.at_end || batch.done {
            return all;
        }
    }
}

fn both() -> LogOptions {
    LogOptions {
        stdout: true,
        stderr: true,
        follow: true,
        ..LogOptions::default()
    }
}

#[test]
fn rotated_files_come_first_and_the_tail_reaches_into_them() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    write(&dir.path().join("log.2"), 0..3);
    write(&dir.path().join("log.1"), 3..6);
    write(&path, 6..8);
    assert_eq!(read(&path, both()).len(), 8);
    let tail = |n| {
        read(
            &path,
            LogOptions {
                tail: Some(n),
                ..both()
            },
        )
    };
    assert_eq!(tail(0), Vec::<String>::new());
    assert_eq!(tail(1), ["line 7"]);
    assert_eq!(tail(4), ["line 4", "line 5", "line 6", "line 7"]);
    assert_eq!(tail(99).len(), 8);
}

#[test]
fn streams_and_times_are_chosen() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    write(&path, 0..10);
    let stderr = LogOptions {
        stderr: true,
        ..LogOptions::default()
    };
    assert_eq!(read(&path, stderr).len(), 5);
    let at = |n: u64| {
        timestamp::parse("2026-01-01T00:00:00Z").map(|t| t + std::time::Duration::from_secs(n))
    };
    let between = LogOptions {
        since: at(2),
        until: at(4),
        ..both()
    };
    assert_eq!(read(&path, between), ["line 2", "line 3", "line 4"]);
    write(&dir.path().join("log.2"), 0..3);
    write(&dir.path().join("log.1"), 3..6);
    write(&path, 6..9);
    for (since, count) in [(0, 9), (1, 8), (3, 6), (5, 4), (6, 3), (8, 1), (9, 0)] {
        let from = LogOptions {
            since: at(since),
            ..both()
        };
        assert_eq!(read(&path, from).len(), count, "since {since}");
    }
}

#[test]
fn the_last_lines_before_a_time_are_found_in_every_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    write(&dir.path().join("log.2"), 0..3);
    write(&dir.path().join("log.1"), 3..6);
    write(&path, 6..9);
    let before = |n: u64, tail| {
        let start = timestamp::parse("2026-01-01T00:00:00Z").unwrap();
        let wanted = LogOptions {
            until: Some(start + std::time::Duration::from_secs(n)),
            tail: Some(tail),
            follow: false,
            ..both()
        };
        read(&path, wanted)
    };
    assert_eq!(before(7, 1), ["line 7"]);
    assert_eq!(before(7, 3), ["line 5", "line 6", "line 7"]);
    assert_eq!(before(5, 1), ["line 5"]);
    assert_eq!(before(4, 3), ["line 2", "line 3", "line 4"]);
    assert_eq!(before(1, 9), ["line 0", "line 1"]);
    assert_eq!(before(9, 0), Vec::<String>::new());
}

#[test]
fn a_time_is_found_in_a_long_file() {
    let mut file = tempfile::tempfile().unwrap();
    let text: String = (0..40_000).map(|n| format!("{n:08}\n")).collect();
    std::io::Write::write_all(&mut file, text.as_bytes()).unwrap();
    for late in [0, 1, 77, 20_000, 39_999, 40_000] {
        let is_late = |line: &[u8]| {
            let number = std::str::from_utf8(line).unwrap().trim();
            number.parse::<u64>().unwrap() >= late
        };
        let length = text.len() as u64;
        assert_eq!(
            tail::first_late(&mut file, length, is_late).unwrap(),
            late * 9
        );
    }
}

#[test]
fn a_line_half_written_waits_for_its_end() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    let whole = line(0);
    std::fs::write(&path, &whole[..20]).unwrap();
    let mut reader = LogReader::open(path.clone(), both()).unwrap();
    assert!(reader.next_batch().unwrap().records.is_empty());
    std::fs::write(&path, &whole).unwrap();
    assert_eq!(reader.next_batch().unwrap().records.len(), 1);
}

#[test]
fn a_rotation_while_reading_loses_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    write(&path, 0..2);
    let mut reader = LogReader::open(path.clone(), both()).unwrap();
    assert_eq!(reader.next_batch().unwrap().records.len(), 2);
    std::fs::rename(&path, dir.path().join("log.1")).unwrap();
    write(&path, 2..5);
    assert_eq!(reader.next_batch().unwrap().records.len(), 3);
}

#[test]
fn who_does_not_follow_reads_what_there_was() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    write(&path, 0..3);
    for is_rotated in [false, true] {
        let wanted = LogOptions {
            follow: false,
            tail: Some(2),
            ..both()
        };
        let mut reader = LogReader::open(path.clone(), wanted).unwrap();
        append(&path, 3..4);
        if is_rotated {
            std::fs::rename(&path, dir.path().join("log.1")).unwrap();
            write(&path, 4..5);
        }
        assert_eq!(reader.next_batch().unwrap().records.len(), 2);
    }
}

#[test]
fn files_are_read_that_get_other_names_meanwhile() {
    for tail in [None, Some(9)] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let at = |name: &str| dir.path().join(name);
        write(&at("log.2"), 0..3);
        write(&at("log.1"), 3..6);
        write(&path, 6..10);
        let mut reader = LogReader::open(path.clone(), LogOptions { tail, ..both() }).unwrap();
        // Two rotations; the oldest file is gone, another is compressed.
        std::fs::remove_file(at("log.2")).unwrap();
        compress(&at("log.1"), &at("log.3.gz"));
        std::fs::rename(&path, at("log.2")).unwrap();
        write(&at("log.1"), 10..12);
        write(&path, 12..15);
        let batch = reader.next_batch().unwrap();
        let expect: Vec<String> = (tail.map_or(0, |tail| 10 - tail)..15)
            .map(|n| format!("line {n}"))
            .collect();
        assert_eq!(texts(&batch), expect, "{tail:?}");
    }
}

#[test]
fn who_follows_reads_every_file_that_came_between() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    let at = |name: &str| dir.path().join(name);
    write(&at("log.1"), 0..1);
    write(&path, 1..3);
    let mut reader = LogReader::open(path.clone(), both()).unwrap();
    assert_eq!(reader.next_batch().unwrap().records.len(), 3);
    // More was written before the log was rotated, three times, and compressed.
    append(&path, 3..4);
    compress(&path, &at("log.3.gz"));
    std::fs::rename(at("log.1"), at("log.4")).unwrap();
    write(&at("log.2"), 4..6);
    write(&at("log.1"), 6..7);
    write(&path, 7..9);
    let batch = reader.next_batch().unwrap();
    let expect: Vec<String> = (3..9).map(|n| format!("line {n}")).collect();
    assert_eq!(texts(&batch), expect);
}

#[test]
fn a_number_that_is_nobodys_now_hides_no_older_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    write(&dir.path().join("log.2"), 0..3);
    write(&path, 3..5);
    assert_eq!(read(&path, both()).len(), 5);
}

fn texts(batch: &Batch) -> Vec<String> {
    let text = |record: &LogRecord| String::from_utf8_lossy(&record.bytes).trim().to_owned();
    batch.records.iter().map(text).collect()
}

fn append(path: &Path, numbers: std::ops::Range<usize>) {
    let mut file = std::fs::OpenOptions::new().append(true).open(path).unwrap();
    let text: String = numbers.map(line).collect();
    std::io::Write::write_all(&mut file, text.as_bytes()).unwrap();
}

/// Another file, as the shim makes it, and the old one gone.
fn compress(from: &Path, to: &Path) {
    let mut encoder =
        flate2::write::GzEncoder::new(File::create(to).unwrap(), flate2::Compression::default());
    std::io::copy(&mut File::open(from).unwrap(), &mut encoder).unwrap();
    encoder.finish().unwrap();
    std::fs::remove_file(from).unwrap();
}
