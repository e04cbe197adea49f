//! The swarm's part of `system info`.

use std::fmt::Display;

use serde_json::Value;

use super::info::line;
use crate::cmd::objects::text as text_of;
use crate::output::coarse_duration;

const NANOS: i64 = 1_000_000_000;

/// Only one line if the node is locked or in no swarm.
pub(super) fn text(swarm: &Value, out: &mut String) {
    let state = text_of(swarm, "/LocalNodeState");
    if state.is_empty() {
        return;
    }
    line(out, 1, &format!("Swarm: {state}"));
    if matches!(state, "inactive" | "locked") {
        return;
    }
    line(out, 2, &format!("NodeID: {}", text_of(swarm, "/NodeID")));
    if !text_of(swarm, "/Error").is_empty() {
        line(out, 2, &format!("Error: {}", text_of(swarm, "/Error")));
    }
    let manages = swarm["ControlAvailable"] == true;
    line(out, 2, &format!("Is Manager: {manages}"));
    if manages && state != "error" && swarm["Cluster"].is_object() {
        cluster(swarm, out);
    }
    line(
        out,
        2,
        &format!("Node Address: {}", text_of(swarm, "/NodeAddr")),
    );
    let managers = swarm["RemoteManagers"].as_array().into_iter().flatten();
    let mut managers: Vec<&str> = managers.map(|manager| text_of(manager, "/Addr")).collect();
    if !managers.is_empty() {
        managers.sort_unstable();
        line(out, 2, "Manager Addresses:");
        managers.iter().for_each(|address| line(out, 3, address));
    }
}

fn cluster(swarm: &Value, out: &mut String) {
    let cluster = &swarm["Cluster"];
    let mut add = |indent: usize, name: &str, value: &dyn Display| {
        line(out, indent, &format!("{name}: {value}"));
    };
    add(2, "ClusterID", &text_of(cluster, "/ID"));
    add(2, "Managers", &swarm["Managers"]);
    add(2, "Nodes", &swarm["Nodes"]);
    let pools = cluster["DefaultAddrPool"].as_array().into_iter().flatten();
    let pools: Vec<&str> = pools.filter_map(Value::as_str).collect();
    if !pools.is_empty() {
        add(2, "Default Address Pool", &(pools.join("  ") + "  "));
        add(2, "SubnetSize", &cluster["SubnetSize"]);
    }
    if cluster["DataPathPort"].as_u64().unwrap_or(0) > 0 {
        add(2, "Data Path Port", &cluster["DataPathPort"]);
    }
    let spec = &cluster["Spec"];
    settings(spec, out);
    certificates(spec, out);
    let locks = spec.pointer("/EncryptionConfig/AutoLockManagers") == Some(&Value::Bool(true));
    line(out, 2, &format!("Autolock Managers: {locks}"));
    let rotates = cluster["RootRotationInProgress"] == true;
    line(out, 2, &format!("Root Rotation In Progress: {rotates}"));
}

fn settings(spec: &Value, out: &mut String) {
    let number = |pointer: &str| spec.pointer(pointer).and_then(Value::as_i64).unwrap_or(0);
    let period = coarse_duration(number("/Dispatcher/HeartbeatPeriod") / NANOS);
    for (heading, lines) in [
        (
            "Orchestration",
            &[(
                "Task History Retention Limit",
                number("/Orchestration/TaskHistoryRetentionLimit").to_string(),
            )] as &[_],
        ),
        (
            "Raft",
            &[
                (
                    "Snapshot Interval",
                    number("/Raft/SnapshotInterval").to_string(),
                ),
                (
                    "Number of Old Snapshots to Retain",
                    number("/Raft/KeepOldSnapshots").to_string(),
                ),
                ("Heartbeat Tick", number("/Raft/HeartbeatTick").to_string()),
                ("Election Tick", number("/Raft/ElectionTick").to_string()),
            ],
        ),
        ("Dispatcher", &[("Heartbeat Period", period)]),
    ] {
        line(out, 2, &format!("{heading}:"));
        for (name, value) in lines {
            line(out, 3, &format!("{name}: {value}"));
        }
    }
}

fn certificates(spec: &Value, out: &mut String) {
    let ca = &spec["CAConfig"];
    let expiry = coarse_duration(ca["NodeCertExpiry"].as_i64().unwrap_or(0) / NANOS);
    let rotations = ca["ForceRotate"].as_u64().unwrap_or(0);
    line(out, 2, "CA Configuration:");
    line(out, 3, &format!("Expiry Duration: {expiry}"));
    line(out, 3, &format!("Force Rotate: {rotations}"));
    let certificate = text_of(ca, "/SigningCACert").trim();
    if !certificate.is_empty() {
        line(out, 3, "Signing CA Certificate: ");
        out.push_str(&format!("{certificate}\n\n"));
    }
    if let Some(all) = ca["ExternalCAs"].as_array().filter(|all| !all.is_empty()) {
        line(out, 3, "External CAs:");
        for ca in all {
            let (protocol, url) = (text_of(ca, "/Protocol"), text_of(ca, "/URL"));
            line(out, 5, &format!("{protocol}: {url}"));
        }
    }
}
