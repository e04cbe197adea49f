use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::layer::SubscriberExt;

use super::*;

/// Runs code under a log like the daemon's that writes nothing below warnings.
fn logged(code: impl FnOnce()) {
    let output = tracing_subscriber::fmt::layer()
        .with_writer(std::io::sink)
        .with_filter(EnvFilter::new("warn"));
    let subscriber = tracing_subscriber::registry()
        .with(output)
        .with(RecentLines.with_filter(super::super::kept()));
    tracing::subscriber::with_default(subscriber, code);
}

/// What was kept of the lines that have a word in them, without time and level.
fn kept(word: &str) -> Vec<String> {
    let lines = recent();
    let lines = lines.lines().filter(|line| line.contains(word));
    lines.map(|line| line[28..].to_owned()).collect()
}

#[test]
fn lines_are_kept_with_their_spans_and_without_secrets() {
    logged(|| {
        let span = tracing::info_span!("request", request.id = 7, http.path = "/x");
        let _entered = span.enter();
        tracing::debug!(
            join_token = "SWMTKN-1-a",
            image = "a\nb",
            peer = %"http://me:pw@h",
            "plum {}",
            1
        );
        tracing::trace!("plum stone");
    });
    let target = module_path!();
    assert_eq!(
        kept("plum"),
        [format!(
            "DEBUG request{{request.id=7 http.path=\"/x\"}}: {target}: plum 1 join_token=[left out] \
             image=\"a\\nb\" peer=http://[left out]@h"
        )]
    );
}

/// The figure of `docs/internals/logging.md`: built with `--release`, run with `--nocapture`.
#[test]
fn a_line_that_only_stays_in_memory_costs_little() {
    const LINES: u32 = 50_000;
    let cpu_time = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default();
    logged(|| {
        let span = tracing::info_span!("request", request.id = 7, http.path = "/containers/json");
        let _entered = span.enter();
        let start = cpu_time();
        for count in 0..LINES {
            let duration = Duration::from_micros(u64::from(count));
            tracing::debug!(http.status = 200, ?duration, "request is answered");
        }
        let each = (cpu_time() - start) / LINES;
        skep_testkit::speed_goal("a debug line in memory", each, Duration::from_micros(50));
    });
    assert!(!kept("request is answered").is_empty());
}
