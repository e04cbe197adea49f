//! Judges what a node reports about itself: its disk, clock, certificate and address.

use time::{Duration, OffsetDateTime};

use super::finding::Finding;

/// Managers stop accepting writes when no disk space is left.
const DISK_PROBLEM_BYTES: u64 = 256 << 20;
const DISK_WARNING_BYTES: u64 = 2 << 30;
/// A larger clock skew makes logs and the order of events misleading.
const CLOCK_WARNING: f64 = 2.0;
/// With a larger clock skew, certificates are wrongly taken as expired or not yet valid.
const CLOCK_PROBLEM: f64 = 600.0;
pub(super) const TRANSLATE: &str = "this is correct if a router forwards that address to this host (NAT), with \
    the ports 2377/tcp, 7946/tcp, 4790/udp and, from the other nodes only, 4789/udp. Otherwise restore the address, or set \
    another with skep swarm move --advertise-addr ADDR";

pub(super) fn disk(name: &str, path: &str, free: u64) -> Finding {
    let text = format!("{} MiB free in {path}", free >> 20);
    let advice = skep_objects::problems::FULL_DISK_ADVICE;
    match free {
        ..DISK_PROBLEM_BYTES => Finding::problem("disk", name, text, advice),
        DISK_PROBLEM_BYTES..DISK_WARNING_BYTES => Finding::warning("disk", name, text, advice),
        _ => Finding::ok("disk", name, text),
    }
}

#[allow(clippy::cast_precision_loss)] // Seconds of a difference.
pub(super) fn clock(name: &str, ahead_nanos: i64) -> Finding {
    let ahead = ahead_nanos as f64 / 1e9;
    let text = format!("clock {ahead:+.1} s from the leader's");
    let advice = "run NTP on every node: certificates and logs depend on the clock";
    match ahead.abs() {
        off if off > CLOCK_PROBLEM => Finding::problem("clocks", name, text, advice),
        off if off > CLOCK_WARNING => Finding::warning("clocks", name, text, advice),
        _ => Finding::ok("clocks", name, text),
    }
}

pub(super) fn certificate(name: &str, from: OffsetDateTime, until: OffsetDateTime) -> Finding {
    let left = until - OffsetDateTime::now_utc();
    let text = format!("certificate valid until {}", until.date());
    if left <= Duration::ZERO {
        Finding::problem(
            "certificates",
            name,
            format!("certificate expired on {}", until.date()),
            "on that node: docker swarm join with a token; it leaves and rejoins in one step",
        )
    } else if left < (until - from) / 6 {
        Finding::warning(
            "certificates",
            name,
            text,
            "it should have been renewed by now: see the node's log for why it was not",
        )
    } else {
        Finding::ok("certificates", name, text)
    }
}

pub(super) fn no_memory_limits(name: &str) -> Finding {
    Finding::warning(
        "limits",
        name,
        "the kernel does not limit the memory of containers",
        "add cgroup_enable=memory to the kernel's parameters and reboot; on a Raspberry Pi they are in \
         /boot/firmware/cmdline.txt",
    )
}

pub(super) fn no_forwarding(name: &str) -> Finding {
    Finding::problem(
        "mesh",
        name,
        "IPv4 forwarding is off",
        "published ports and containers' outgoing connections fail: run sysctl net.ipv4.ip_forward=1, \
         and look for the setting in /etc/sysctl.d",
    )
}

pub(super) fn down_bridge(name: &str, bridge: &str) -> Finding {
    Finding::problem(
        "networks",
        name,
        format!("the bridge {bridge} is down"),
        &format!(
            "its containers reach nothing through it: run ip link set {bridge} up on that node"
        ),
    )
}

pub(super) fn failed_mount(name: &str, failure: &str) -> Finding {
    Finding::problem(
        "volumes",
        name,
        format!("a container cannot use {failure}"),
        "check its file server or disk. If you mount it again, restart the containers that use it",
    )
}

pub(super) fn migration_difference(name: &str, difference: &str) -> Finding {
    Finding::problem(
        "migration",
        name,
        difference,
        "it has changed in `skep adopt` or its rollback. Fix it, or run `skep adopt --accept` on that host",
    )
}

pub(super) fn no_interface_has(addr: &str) -> String {
    format!("no interface has this node's address {addr}")
}

/// The warning about the address of a node that no other node has tried to reach.
pub(super) fn foreign_address(name: &str, addr: &str) -> Finding {
    Finding::warning("ports", name, no_interface_has(addr), TRANSLATE)
}
