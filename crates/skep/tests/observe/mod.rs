//! What operators look at: metrics and their page, the doctor, a dump.

mod alerts;
pub mod app;
mod canary;
mod doctor;
mod dump;
mod kept_logs;
mod log_lines;
mod logs;
mod metrics;
mod problems;
mod thresholds;

use skep_testkit::Cluster;

#[test]
fn metrics_the_doctor_and_a_dump_tell_what_is() {
    // Not the standard cluster: it compares the leader's metrics, and the doctor's warning about a single manager.
    let mut cluster = Cluster::managers(1)
        .workers(2)
        .in_plain_text()
        .daemon_flag("--metrics-addr")
        .daemon_flag("0.0.0.0:9323")
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    metrics::check(&cluster);
    doctor::check(&mut cluster);
    dump::check(&cluster);
}
