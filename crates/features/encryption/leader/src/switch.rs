//! Decides when a switch may begin, when its next stage begins, and which MTU the swarm has. Pure.

use skep_manager::support::{Encryption, EncryptionStage as Stage};
use skep_objects::encryption::{MAX_TUNNEL_MTU, MIN_TUNNEL_MTU, tunnel_ports};
use skep_objects::problems::list;
use skep_objects::skep_v1::{TunnelReport, tunnel_path::State};

use crate::members::{Member, Members, name_of, with_tunnel};

/// The stage that a request for this state leads to, or why it is refused.
pub(crate) fn requested(stage: Stage, is_wanted: bool, members: &Members) -> Result<Stage, String> {
    let is_turning_on = matches!(stage, Stage::TestingTunnel | Stage::EnteringTunnel);
    match stage {
        Stage::Off if is_wanted => check_members(members).map(|()| Stage::TestingTunnel),
        Stage::On if !is_wanted => check_members(members).map(|()| Stage::TestingPlain),
        Stage::Off | Stage::On => Ok(stage),
        _ if is_turning_on == is_wanted => Ok(stage),
        _ => Err(
            "the opposite switch has not finished: `skep swarm doctor` shows what it waits for"
                .to_owned(),
        ),
    }
}

/// Every node has to take part in a switch.
pub(crate) fn check_members(members: &Members) -> Result<(), String> {
    let names = |is_meant: fn(&Member) -> bool| {
        let meant = members.values().filter(|member| is_meant(member));
        Some(list(meant.map(|member| member.name.as_str()))).filter(|names| !names.is_empty())
    };
    if let Some(names) = names(|member| member.lacks_support) {
        return Err(format!(
            "encryption needs skep on every node: migrate, upgrade or remove {names}"
        ));
    }
    match names(|member| !member.is_ready) {
        Some(names) => Err(format!(
            "the paths of a node that is not ready cannot be tested: start or remove {names}"
        )),
        None => Ok(()),
    }
}

/// The stage after this one. `None` if no switch is in progress.
pub(crate) fn next_stage(stage: Stage) -> Option<Stage> {
    match stage {
        Stage::TestingTunnel => Some(Stage::EnteringTunnel),
        Stage::EnteringTunnel => Some(Stage::On),
        Stage::TestingPlain => Some(Stage::AcceptingPlain),
        Stage::AcceptingPlain => Some(Stage::LeavingTunnel),
        Stage::LeavingTunnel => Some(Stage::Off),
        Stage::Off | Stage::On => None,
    }
}

/// The stage that a failed test returns to. `None` if this stage is no test.
pub(crate) fn stage_before_test(stage: Stage) -> Option<Stage> {
    match stage {
        Stage::TestingTunnel => Some(Stage::Off),
        Stage::TestingPlain => Some(Stage::On),
        _ => None,
    }
}

/// What keeps the current stage from being complete, with a line for each node.
pub(crate) fn obstacles(record: &Encryption, members: &Members, port: u16) -> Vec<String> {
    let mut found = Vec::new();
    let is_switching = next_stage(record.stage).is_some();
    // After a switch, a node that is down can catch up later.
    for (id, member) in with_tunnel(members).filter(|(_, member)| is_switching || member.is_ready) {
        let causes = match member.report.as_deref() {
            None => vec!["is not connected to the leader".to_owned()],
            Some(report) if !report.error.is_empty() => {
                vec![format!("has failed: {}", report.error)]
            }
            Some(report) if report.step != record.step => {
                vec!["has not applied the change yet".to_owned()]
            }
            Some(report) if record.stage == Stage::TestingTunnel => {
                failed_tunnel_paths(id, report, members, port, record.is_automatic)
            }
            Some(report) if record.stage == Stage::TestingPlain => {
                failed_plain_paths(report, members, port)
            }
            Some(_) => Vec::new(),
        };
        found.extend(
            causes
                .iter()
                .map(|cause| format!("{} {cause}", member.name)),
        );
    }
    found
}

/// The first lines of a list, in one.
pub(crate) fn summary(lines: &[String]) -> String {
    const MAX_LINES: usize = 8;
    let shown = lines[..lines.len().min(MAX_LINES)].join("; ");
    match lines.len().saturating_sub(MAX_LINES) {
        0 => shown,
        more => format!("{shown}; and {more} more"),
    }
}

/// Why a test has failed. Nodes behind NAT fail many plain paths, so they are named first.
pub(crate) fn test_failure(stage: Stage, members: &Members, obstacles: &[String]) -> String {
    let is_behind_nat = |member: &&Member| member.peer.iter().any(|peer| peer.router().is_some());
    let behind_nat = members.values().filter(is_behind_nat);
    let names = list(behind_nat.map(|member| member.name.as_str()));
    let paths = summary(obstacles);
    if stage == Stage::TestingPlain && !names.is_empty() {
        format!("nodes behind NAT need the tunnel, so remove {names} first ({paths})")
    } else {
        paths
    }
}

/// How many paths work. A test goes on while this number grows.
pub(crate) fn working_paths(members: &Members) -> usize {
    let reports = members.values().filter_map(|member| member.report.as_ref());
    let paths = reports.flat_map(|report| report.paths.values());
    paths.filter(|path| path.state() == State::Working).count()
}

/// Without an operator, the swarm must be no worse off than in plain text: no relay, and no port that is open only to answers.
fn failed_tunnel_paths(
    id: &str,
    report: &TunnelReport,
    members: &Members,
    port: u16,
    is_automatic: bool,
) -> Vec<String> {
    let [first, spare] = tunnel_ports(port);
    if is_automatic && report.port.is_some_and(|port| port.is_closed) {
        return vec![format!("gets no packets on {first}/udp or {spare}/udp")];
    }
    let works = |other: &str| {
        report.paths.get(other).is_some_and(|path| {
            path.state() == State::Working && (path.relay.is_empty() || !is_automatic)
        })
    };
    let failed = with_tunnel(members).filter(|(other, _)| *other != id && !works(other));
    let names = list(failed.map(|(_, member)| member.name.as_str()));
    let how = if is_automatic {
        "directly"
    } else {
        "directly or through a manager"
    };
    let text = format!("does not reach {names} on {first}/udp or {spare}/udp, {how}");
    Vec::from_iter((!names.is_empty()).then_some(text))
}

fn failed_plain_paths(report: &TunnelReport, members: &Members, port: u16) -> Vec<String> {
    let Some(results) = &report.plain_paths else {
        return vec!["has not tested its paths yet".to_owned()];
    };
    let names = |ids: &[String]| list(ids.iter().map(|id| name_of(members, id)));
    let mut found = Vec::new();
    if !results.not_heard.is_empty() {
        found.push(format!(
            "gets no full-size packets from {} on {port}/udp",
            names(&results.not_heard)
        ));
    }
    if !results.not_reached.is_empty() {
        found.push(format!(
            "does not reach {} on 7946/tcp",
            names(&results.not_reached)
        ));
    }
    found
}

/// The smallest MTU that a node has measured. It rises only when all nodes have reported one.
pub(crate) fn swarm_mtu(current: u32, members: &Members) -> u32 {
    if with_tunnel(members).count() < 2 {
        return MAX_TUNNEL_MTU;
    }
    let measured = with_tunnel(members).map(|(_, member)| {
        match member.report.as_ref().map(|report| report.mtu) {
            Some(mtu @ 1..) => mtu,
            _ => current,
        }
    });
    measured
        .min()
        .unwrap_or(current)
        .clamp(MIN_TUNNEL_MTU, MAX_TUNNEL_MTU)
}

#[cfg(test)]
mod tests {
    use skep_objects::skep_v1::PlainPathResults;

    use super::*;
    use crate::members::fixtures::{report_of, swarm};

    fn waits_for(stage: Stage, members: &Members) -> Vec<String> {
        let record = Encryption {
            stage,
            step: 7,
            mtu: 1440,
            is_automatic: false,
        };
        obstacles(&record, members, 4789)
    }

    #[test]
    fn neighbouring_stages_are_at_most_one_mode_apart() {
        for (mut stage, is_wanted, last) in [
            (Stage::Off, true, Stage::On),
            (Stage::On, false, Stage::Off),
        ] {
            let mut next = requested(stage, is_wanted, &swarm(&["m"], 0)).ok();
            assert_eq!(stage_before_test(next.unwrap()), Some(stage));
            while let Some(following) = next {
                assert!((following.mode() as i32 - stage.mode() as i32).abs() <= 1);
                stage = following;
                next = next_stage(stage);
            }
            assert_eq!(stage, last);
        }
    }

    #[test]
    fn a_switch_needs_every_node() {
        let mut members = swarm(&["m", "a", "b"], 0);
        members.get_mut("a").unwrap().is_ready = false;
        assert!(
            requested(Stage::On, false, &members)
                .unwrap_err()
                .ends_with("start or remove a")
        );
        assert_eq!(requested(Stage::On, true, &members), Ok(Stage::On));
        members.get_mut("b").unwrap().lacks_support = true;
        assert!(
            requested(Stage::Off, true, &members)
                .unwrap_err()
                .ends_with("upgrade or remove b")
        );
        assert!(requested(Stage::EnteringTunnel, false, &members).is_err());
    }

    #[test]
    fn a_node_that_is_down_holds_up_a_switch_but_not_its_end() {
        let mut members = swarm(&["m", "a"], 7);
        let down = members.get_mut("a").unwrap();
        down.is_ready = false;
        down.report = None;
        assert_eq!(
            waits_for(Stage::EnteringTunnel, &members),
            ["a is not connected to the leader"]
        );
        assert!(waits_for(Stage::On, &members).is_empty());
    }

    #[test]
    fn a_test_names_each_failed_path() {
        let mut members = swarm(&["m", "a"], 7);
        assert!(waits_for(Stage::TestingTunnel, &members).is_empty());
        report_of(&mut members, "a").paths.clear();
        assert_eq!(
            waits_for(Stage::TestingTunnel, &members),
            ["a does not reach m on 4790/udp or 7946/udp, directly or through a manager"]
        );
        report_of(&mut members, "a").plain_paths = Some(PlainPathResults {
            not_heard: vec!["m".to_owned()],
            not_reached: Vec::new(),
        });
        assert_eq!(
            waits_for(Stage::TestingPlain, &members),
            [
                "a gets no full-size packets from m on 4789/udp",
                "m has not tested its paths yet"
            ]
        );
    }

    #[test]
    fn only_an_operator_accepts_a_relay_or_a_closed_port() {
        let mut members = swarm(&["m", "a", "b"], 7);
        report_of(&mut members, "a")
            .paths
            .get_mut("b")
            .unwrap()
            .relay = "m".to_owned();
        report_of(&mut members, "b")
            .port
            .get_or_insert_default()
            .is_closed = true;
        assert!(waits_for(Stage::TestingTunnel, &members).is_empty());
        let record = Encryption {
            stage: Stage::TestingTunnel,
            step: 7,
            mtu: 1440,
            is_automatic: true,
        };
        assert_eq!(
            obstacles(&record, &members, 4789),
            [
                "a does not reach b on 4790/udp or 7946/udp, directly",
                "b gets no packets on 4790/udp or 7946/udp"
            ]
        );
    }

    #[test]
    fn the_mtu_falls_at_once_and_rises_only_when_all_have_measured() {
        let mut members = swarm(&["m", "a", "b"], 0);
        report_of(&mut members, "b").mtu = 0;
        assert_eq!(swarm_mtu(1216, &members), 1216);
        report_of(&mut members, "a").mtu = 1424;
        assert_eq!(swarm_mtu(1440, &members), 1424);
        members.remove("b");
        assert_eq!(swarm_mtu(1216, &members), 1424);
    }
}
