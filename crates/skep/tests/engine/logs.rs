//! Logs: read while they are rotated, and what their options make of them.

use std::collections::BTreeMap;

use futures::StreamExt;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use skep_engine::{LogOptions, Phase};
use skep_objects::api::container::{HostConfig, LogConfig};

use crate::engine::bench::{Bench, none};

fn logged(options: &[(&str, &str)]) -> HostConfig {
    let own = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
    let config: BTreeMap<_, _> = options.iter().map(own).collect();
    HostConfig {
        log_config: LogConfig {
            driver: "json-file".to_owned(),
            config: Some(config),
        },
        ..none()
    }
}

/// The numbers of the lines that a reader gets.
async fn numbers(bench: &Bench, id: &str, tail: Option<usize>, follow: bool) -> Vec<usize> {
    let options = LogOptions {
        stdout: true,
        stderr: true,
        tail,
        follow,
        ..LogOptions::default()
    };
    let logs = bench.engine.logs(id, &options).await.unwrap();
    let number = |bytes: &[u8]| -> usize {
        let text = std::str::from_utf8(bytes).unwrap();
        text.trim().parse().unwrap()
    };
    logs.records
        .map(|record| number(&record.unwrap().bytes))
        .collect()
        .await
}

/// All of a log is read in order and once, however often it is rotated meanwhile.
fn check(read: &[usize], tail: usize, what: &str) {
    for pair in read.windows(2) {
        assert_eq!(pair[0] + 1, pair[1], "{what}: {read:?}");
    }
    // Two files of 2 KiB have 52 lines.
    let wanted = tail.min(50).min(read.last().copied().unwrap_or(0));
    assert!((wanted..=tail).contains(&read.len()), "{what}: {read:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_lines_are_whole_beside_rotations() {
    let bench = Bench::new().await;
    // One write for all, and one write for each.
    let scripts = [
        "seq 1 600; sleep 0.05; seq 601 1200",
        "i=0; while [ $i -lt 1500 ]; do i=$((i+1)); echo $i; done",
    ];
    let mut random = StdRng::seed_from_u64(skep_testkit::seed());
    for script in scripts {
        for compress in ["false", "true"] {
            let rotated = [
                ("max-size", "2k"),
                ("max-file", "3"),
                ("compress", compress),
            ];
            let id = bench.start("", script, logged(&rotated)).await;
            let status = bench.engine.watch_container(&id).unwrap();
            while status.borrow().phase == Phase::Running {
                let tail = random.random_range(1..100);
                let what = format!("{script}, compress={compress}, tail {tail}");
                check(&numbers(&bench, &id, Some(tail), false).await, tail, &what);
            }
            let last = numbers(&bench, &id, Some(70), false).await;
            check(&last, 70, script);
            assert!(matches!(last.last(), Some(1200 | 1500)), "{last:?}");
        }
    }
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn who_follows_gets_every_line_once_beside_rotations() {
    let bench = Bench::new().await;
    let script = "i=0; while [ $i -lt 600 ]; do i=$((i+1)); echo $i; done";
    // Enough files for readers of any pace.
    let rotated = [("max-size", "2k"), ("max-file", "50")];
    let id = bench.start("", script, logged(&rotated)).await;
    let all: Vec<usize> = (1..=600).collect();
    assert_eq!(numbers(&bench, &id, None, true).await, all);
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_that_holds_up_nobody_is_whole_at_the_end() {
    let bench = Bench::new().await;
    let host = logged(&[("mode", "non-blocking"), ("max-buffer-size", "4m")]);
    let id = bench.start("", "seq 1 5000; printf end", host).await;
    let output = bench.whole_output(&id).await;
    assert_eq!(output.lines().count(), 5001);
    assert!(
        output.ends_with("\n5000\nend"),
        "{:?}",
        output.lines().last()
    );
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tag_is_on_every_line() {
    let bench = Bench::new().await;
    let host = logged(&[("tag", "{{.Name | upper}}")]);
    let id = bench.start("web", "echo x", host).await;
    bench.phase(&id, Phase::Exited).await;
    let options = LogOptions {
        stdout: true,
        ..LogOptions::default()
    };
    let mut logs = bench.engine.logs(&id, &options).await.unwrap();
    let record = logs.records.next().await.unwrap().unwrap();
    assert_eq!(record.attributes, [("tag".to_owned(), "WEB".to_owned())]);
    bench.end().await;
}
