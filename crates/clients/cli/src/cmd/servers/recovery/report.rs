//! Prints the plan of a recovery.

use skep_objects::recovery::{DataSource, Plan, ReplacementState};

use super::{Successor, successor_of};
use crate::output::{ago, bytes_decimal, local_text};

/// In whole seconds.
pub(in crate::cmd::servers) fn time_and_age(time: &str) -> String {
    let whole = match time.split_once('.') {
        Some((seconds, rest)) => format!("{seconds}{}", rest.trim_start_matches(char::is_numeric)),
        None => time.to_owned(),
    };
    format!("{} ({})", local_text(&whole), ago(time).to_lowercase())
}

pub(in crate::cmd::servers) fn print_plan(plan: &Plan, successors: &[Successor]) {
    println!("Plan:");
    for successor in successors {
        let (server, name) = (successor.server.host(), &successor.hostname);
        match &successor.lost {
            Some(lost) => {
                let role = if lost.is_manager { "manager" } else { "worker" };
                let labels = Vec::from_iter(
                    lost.labels
                        .iter()
                        .map(|(key, value)| format!("{key}={value}")),
                );
                let labels = if labels.is_empty() {
                    "no labels".to_owned()
                } else {
                    labels.join(", ")
                };
                println!(
                    "  {server} replaces the {role} {name}, and gets that host name ({labels})"
                );
            }
            None => println!("  {server} is the node {name}"),
        }
    }
    for lost in &plan.nodes {
        if lost.state == ReplacementState::Begun
            && successors.iter().all(|it| it.hostname != lost.hostname)
        {
            println!(
                "  no server replaces {}: a service that is constrained to it will wait",
                lost.hostname
            );
        }
    }
    for volume in &plan.volumes {
        let host = &successor_of(plan, volume, successors).hostname;
        let what = match &volume.source {
            DataSource::Present => format!("is on {host} already"),
            DataSource::Replicas { hosts } => {
                format!("continues with its replica on {}", hosts.join(", "))
            }
            DataSource::Backup {
                id,
                time,
                size,
                repository,
                ..
            } => format!(
                "is restored on {host} as of {}: backup {id:.8} in {repository}, {}",
                time_and_age(time),
                bytes_decimal(*size as f64)
            ),
            DataSource::Missing { why, .. } => format!("CANNOT be restored: {why}"),
        };
        println!("  {} {what}", volume.name);
    }
}
