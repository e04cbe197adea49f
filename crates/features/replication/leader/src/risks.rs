//! The problems that a volume can have although its replicas are up to date.

use skep_lease::messages::{Report, Reports};
use skep_lease::replica_set::driver_of;
use skep_lease::{DRIVER, ReplicaSet};
use skep_manager::volumes::replicated as nodes;
use skep_objects::problems::{Level, Problem, Subject, list};
use skep_objects::swarmkit::{Mount, Node, Volume};
use skep_store::{StoreObject as _, View};

use crate::failover;

const NEARLY_FULL_PERCENT: u64 = 90;

pub(super) fn about(
    volume: &Volume,
    level: Level,
    source: &str,
    what: &str,
    why: String,
) -> Problem {
    let name = volume.name();
    Problem {
        why,
        level,
        check: "volumes".to_owned(),
        source: source.to_owned(),
        text: format!("The volume {name} {what}"),
        advice: format!("to see all replicas: `docker volume inspect {name}`"),
        about: vec![Subject::new("volumes", &volume.id, name)],
        ..Problem::default()
    }
}

pub(super) fn nearly_full(volume: &Volume, report: &Report) -> Option<Problem> {
    let used = report
        .used_percent
        .filter(|it| *it >= NEARLY_FULL_PERCENT)?;
    let why = format!("{used}% of its space or inodes are used");
    Some(Problem {
        advice: "delete files in it, or raise its option `size`".to_owned(),
        ..about(volume, Level::Bad, "usage", "is nearly full", why)
    })
}

/// A volume from an earlier release, which has not been switched to the default mode yet.
pub(super) fn awaited_sync(
    view: &View,
    volume: &Volume,
    replica_set: &ReplicaSet,
    reports: &Reports,
) -> Option<Problem> {
    let service = nodes::service_with(view, volume.name(), None);
    let service = service.filter(|_| nodes::awaits_default_mode(view, volume))?;
    let unable = replica_set.members.iter().find(|member| {
        reports
            .get(&member.node)
            .is_some_and(|report| !report.can_be_synchronous)
    });
    let remedy = match (nodes::check_sync(view), unable) {
        (Err(why), _) => why,
        (Ok(()), Some(member)) => format!(
            "{} needs this version of skep, a disk with direct I/O, and a path without a relay. Otherwise give the option sync=false",
            member.host
        ),
        (Ok(()), None) => format!(
            "`docker service update --force {}` makes it synchronous. To keep it as it is, give the option sync=false",
            service.name()
        ),
    };
    let why = "a failover loses its last commits".to_owned();
    Some(Problem {
        advice: remedy,
        ..about(volume, Level::Bad, "mode", "is asynchronous", why)
    })
}

/// What the primary has found by scrubbing.
pub(super) fn damage(
    volume: &Volume,
    replica_set: &ReplicaSet,
    report: &Report,
) -> Option<Problem> {
    let primary = replica_set.host(replica_set.primary()?);
    let why = report.replicas.iter().find_map(|(node, replica)| {
        let host = replica_set.host(node);
        match (replica.scrub.unreadable_bytes, replica.scrub.repaired_bytes) {
            (0, 0) => None,
            (0, bytes) => Some(format!(
                "up to {bytes} bytes differed on {host}, which gets them from {primary} again after it has saved its own in \
                 DATA-ROOT/volumes/{}/{}",
                volume.name(),
                skep_lease::messages::OVERWRITTEN_DIR
            )),
            (bytes, _) => Some(format!("up to {bytes} bytes cannot be read on {primary}")),
        }
    })?;
    Some(Problem {
        advice:
            "check the disks of its nodes, and verify the data with the application's own tools"
                .to_owned(),
        ..about(volume, Level::Bad, "scrub", "may be damaged", why)
    })
}

/// Why a failover would not happen, or would leave other data of the task behind.
pub(super) fn of_failover(
    view: &View,
    volume: &Volume,
    replica_set: &ReplicaSet,
) -> Option<Problem> {
    if let Some(why) = failover::obstacle(view, volume.name(), replica_set) {
        return Some(about(volume, Level::Odd, "", "cannot fail over", why));
    }
    let service = nodes::service_with(view, volume.name(), None)?;
    let local = nodes::volume_mounts(service).filter(|it| is_local(view, it));
    let mut local = local.map(|it| it.source.as_str()).peekable();
    local.peek()?;
    let why = format!(
        "after a failover, {} starts without the data in {}",
        service.name(),
        list(local)
    );
    Some(Problem {
        advice: "replicate all volumes of the service, or use an anonymous volume for a cache"
            .to_owned(),
        ..about(
            volume,
            Level::Odd,
            "local volume",
            "is mounted beside a local volume",
            why,
        )
    })
}

/// Whether a mount is a named volume on the disk of one node.
fn is_local(view: &View, mount: &Mount) -> bool {
    !mount.source.is_empty()
        && nodes::named(view, &mount.source).is_none()
        && driver_of(mount)
            .is_none_or(|it| it.name == DRIVER || it.name == "local" && it.options.is_empty())
}

pub(super) fn lost_writes(node: &Node, volumes: &[String]) -> Option<Problem> {
    let host = nodes::host(node);
    (!volumes.is_empty()).then(|| Problem {
        level: Level::Odd,
        check: "volumes".to_owned(),
        source: "set aside".to_owned(),
        text: format!("{host} may have writes that a failover has lost"),
        why: format!("they are in {}", list(volumes.iter().map(String::as_str))),
        advice: format!("recover what you need, then run `docker volume rm` on {host}"),
        about: vec![Subject::new("nodes", &node.id, host)],
        ..Problem::default()
    })
}
