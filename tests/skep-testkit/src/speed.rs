//! Goals for speed, which fail a benchmark but no test.

use std::time::Duration;

/// Prints a measured time. Only `cargo xtask bench latency`, which runs the test alone, fails if it misses the goal.
#[track_caller]
pub fn speed_goal(what: &str, took: Duration, goal: Duration) {
    println!("{what}: {took:.1?} (goal: {goal:?})");
    let is_benchmark = std::env::var("NEXTEST_PROFILE").is_ok_and(|it| it == "latency");
    assert!(!is_benchmark || took < goal, "{what} is too slow");
}
