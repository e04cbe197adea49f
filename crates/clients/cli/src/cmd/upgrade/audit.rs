//! Writes to a manager's audit log why an upgrade has stopped. The command drives the upgrade, so only it knows that.

use super::requests::timed;
use crate::context::Context;
use crate::error::CliError;

pub(super) const SKIPPED_HEADING: &str = "These nodes were not upgraded:";

pub(super) async fn report_failure(context: &Context, error: &CliError) {
    let path = skep_client::url("/system/upgrade/failure", &[("reason", &summary(error))]);
    // The managers may be down. The user gets the error anyway.
    let _ = timed(context.client.post_empty(&path)).await;
}

/// Unless they list skipped nodes, the lines after the first may quote a daemon's log.
fn summary(error: &CliError) -> String {
    match error.reason().lines().next() {
        Some(first) if first != SKIPPED_HEADING => format!("{first:.500}"),
        _ => format!("{:.500}", error.reason().replace('\n', " ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_summary_has_skipped_nodes_but_no_log_lines() {
        let of = |text: &str| summary(&CliError::new(text));
        assert_eq!(of("a: rolled back\ntoken=x"), "a: rolled back");
        assert!(of(&format!("{SKIPPED_HEADING}\na: it is down")).ends_with(": a: it is down"));
    }
}
