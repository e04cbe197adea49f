//! Describes the paths between nodes, and what an operator has to mend. Pure.

use skep_manager::support::{Encryption, EncryptionStage as Stage};
use skep_objects::encryption::{
    EncryptionState, EncryptionStatus, NodePath, PathState, VXLAN_OVERHEAD, tunnel_ports,
};
use skep_objects::problems::{Level, Problem, Subject, list};
use skep_objects::skep_v1::{TunnelPath, TunnelPeer, tunnel_path::State};

use crate::CHECK;
use crate::automatic::{FailedTests, plain_text_problem};
use crate::members::{Member, Members, name_of, with_tunnel};
use crate::switch::{next_stage, obstacles, summary};

const OTHER_FAMILY: &str = "one node has an IPv4 data path address, and the other an IPv6 one";

/// The state of the swarm at one moment.
#[derive(Default)]
pub(crate) struct Snapshot {
    pub record: Encryption,
    pub members: Members,
    pub data_path_port: u16,
    pub is_plain_text_chosen: bool,
    pub has_autolock: bool,
    /// `swarm upgrade` is running.
    pub is_upgrading: bool,
    pub failed_tests: FailedTests,
}

impl Snapshot {
    /// With the paths from one node, or from all.
    pub fn status(&self, from: Option<&str>) -> EncryptionStatus {
        let state = match self.record.stage {
            Stage::Off => {
                return EncryptionStatus {
                    problems: self.problems(),
                    ..EncryptionStatus::default()
                };
            }
            Stage::On => EncryptionState::On,
            _ => EncryptionState::Switching,
        };
        let mut paths = Vec::new();
        for (id, sender) in with_tunnel(&self.members) {
            if from.is_none_or(|from| from == id) {
                let reported = sender.report.iter().flat_map(|report| &report.paths);
                paths.extend(
                    reported.filter_map(|(to, path)| {
                        self.describe(sender, self.members.get(to)?, path)
                    }),
                );
            }
        }
        paths.sort_by(|one, other| (&one.from, &one.to).cmp(&(&other.from, &other.to)));
        let mut problems = self.problems();
        // Only on request: the node that is down is a standing problem already.
        problems.extend(self.outdated_nodes());
        EncryptionStatus {
            state,
            mtu: self.record.mtu.saturating_sub(VXLAN_OVERHEAD),
            paths,
            problems,
        }
    }

    /// Of one node, or of all.
    pub fn ready_nodes(&self, only: Option<&str>) -> impl Iterator<Item = (&String, &Member)> {
        with_tunnel(&self.members)
            .filter(move |(id, member)| member.is_ready && only.is_none_or(|only| only == *id))
    }

    /// Names the nodes that have not answered this check. Their paths are missing in the status, or are old.
    pub fn untested_nodes(&self, only: Option<&str>, check: u64) -> Option<Problem> {
        let untested = self.ready_nodes(only).filter(|(_, member)| {
            member
                .report
                .as_ref()
                .is_none_or(|report| report.check < check)
        });
        let about =
            Vec::from_iter(untested.map(|(id, member)| Subject::new("nodes", id, &member.name)));
        let names = list(about.iter().map(|node| node.name.as_str()));
        (!about.is_empty()).then(|| Problem {
            level: Level::Odd,
            check: CHECK.to_owned(),
            source: "untested".to_owned(),
            text: format!("The paths from {names} were not tested"),
            why: "no result has arrived in time".to_owned(),
            advice: "if this lasts, run `skep swarm doctor` there".to_owned(),
            about,
            ..Problem::default()
        })
    }

    fn describe(&self, from: &Member, to: &Member, path: &TunnelPath) -> Option<NodePath> {
        let state = match path.state() {
            State::Testing => PathState::Testing,
            State::Unreachable => PathState::Unreachable,
            State::Working if path.relay.is_empty() => PathState::Direct,
            State::Working => PathState::Relayed,
        };
        let mut described = NodePath {
            from: from.name.clone(),
            to: to.name.clone(),
            state,
            ..NodePath::default()
        };
        if matches!(state, PathState::Direct | PathState::Relayed) {
            described.relay = name_of(&self.members, &path.relay).to_owned();
            described.round_trip_micros = path.round_trip_micros;
        }
        if matches!(state, PathState::Relayed | PathState::Unreachable) {
            described.reason = self.why_not_direct(from.peer.as_ref()?, to.peer.as_ref()?);
        }
        Some(described)
    }

    fn why_not_direct(&self, from: &TunnelPeer, to: &TunnelPeer) -> String {
        let closed = |peer: &TunnelPeer| {
            let port = peer.tunnel_port(self.data_path_port);
            format!("no packets pass to {} on {port}/udp", peer.addresses[0])
        };
        match (from.router(), to.router()) {
            _ if to.is_down => "the node is down".to_owned(),
            _ if !from.shares_family_with(to) => OTHER_FAMILY.to_owned(),
            (Some(one), Some(other)) if one != other => {
                "both nodes are behind NAT, and their routers let no direct packets through"
                    .to_owned()
            }
            // The node behind NAT has to open the path, so the other one's port is closed.
            (None, Some(_)) => closed(from),
            _ => closed(to),
        }
    }

    pub fn problems(&self) -> Vec<Problem> {
        let mut found = Vec::from_iter(self.unfinished_switch());
        let is_plain = matches!(self.record.stage, Stage::Off | Stage::TestingTunnel);
        if is_plain && !self.is_plain_text_chosen {
            found.extend(plain_text_problem(
                &self.members,
                &self.failed_tests,
                self.is_upgrading,
            ));
        }
        if self.record.stage == Stage::On {
            for (id, member) in with_tunnel(&self.members).filter(|(_, member)| member.is_ready) {
                found.extend(self.unreachable_from(id, member));
                if member.peer.as_ref().is_some_and(|peer| peer.is_manager) {
                    found.extend(unreachable_as_manager(id, &self.members));
                }
            }
        }
        found
    }

    fn unfinished_switch(&self) -> Option<Problem> {
        next_stage(self.record.stage)?;
        let waits_for = obstacles(&self.record, &self.members, self.data_path_port);
        Some(Problem {
            level: Level::Odd,
            check: CHECK.to_owned(),
            source: "switch".to_owned(),
            text: "Encryption is being switched, so traffic may be in plain text".to_owned(),
            why: summary(&waits_for),
            advice: "the switch continues when these nodes are back, or have been removed"
                .to_owned(),
            ..Problem::default()
        })
    }

    fn unreachable_from(&self, id: &str, member: &Member) -> Option<Problem> {
        let paths = member.report.as_ref()?.paths.iter();
        let failed = paths.filter(|(_, path)| path.state() == State::Unreachable);
        let nodes: Vec<&Member> = failed
            .filter_map(|(other, _)| self.members.get(other))
            .filter(|other| other.is_ready)
            .collect();
        let names = list(nodes.iter().map(|other| other.name.as_str()));
        let own = member.peer.as_ref()?;
        let mut peers = nodes.iter().filter_map(|other| other.peer.as_ref());
        let (why, advice) = if peers.all(|peer| peer.shares_family_with(own)) {
            let [port, spare] = tunnel_ports(self.data_path_port);
            (
                "no packets pass, directly or through a manager",
                format!("open {port}/udp or {spare}/udp on all nodes that are not behind NAT"),
            )
        } else {
            let advice = "let the node join again, with a --data-path-addr of the swarm's family";
            (OTHER_FAMILY, advice.to_owned())
        };
        (!names.is_empty()).then(|| Problem {
            check: CHECK.to_owned(),
            source: "paths".to_owned(),
            text: format!("{} does not reach {names}", member.name),
            why: why.to_owned(),
            advice,
            about: vec![Subject::new("nodes", id, &member.name)],
            ..Problem::default()
        })
    }

    /// A node that is down does not hear of a removal, while its tunnel and its tasks may still run.
    fn outdated_nodes(&self) -> Option<Problem> {
        let down = with_tunnel(&self.members).filter(|(_, member)| !member.is_ready);
        let names = list(down.map(|(_, member)| member.name.as_str()));
        (!names.is_empty()).then(|| Problem {
            level: Level::Odd,
            check: CHECK.to_owned(),
            source: "members".to_owned(),
            text: format!("A node that is removed now may keep its access to {names}"),
            why: "a node that is down keeps its last list of members".to_owned(),
            advice: "start its daemon, or shut down its host".to_owned(),
            ..Problem::default()
        })
    }
}

/// Why this node cannot work as a manager: Raft and joining do not use the tunnel, so they do not get through its NAT.
pub(crate) fn unreachable_as_manager(id: &str, members: &Members) -> Option<Problem> {
    let member = members.get(id)?;
    let peer = member.peer.as_ref()?;
    let router = peer.router()?;
    let advertised = peer.node_addr.parse::<std::net::SocketAddr>().ok()?.ip();
    let outside = members.values().filter(|other| {
        let other = other.peer.as_ref();
        other.is_some_and(|other| other.has_nat_towards(peer))
    });
    let outside = list(outside.map(|other| other.name.as_str()));
    (advertised != router && !outside.is_empty()).then(|| Problem {
        check: CHECK.to_owned(),
        source: "address".to_owned(),
        text: format!("{} has no address that {outside} can reach", member.name),
        why: format!("it advertises {advertised}, and is behind NAT at {router}"),
        advice: format!(
            "a manager needs one. Demote it, or forward its ports and run `skep swarm move --advertise-addr {router}` there"
        ),
        about: vec![Subject::new("nodes", id, &member.name)],
        ..Problem::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::fixtures::{report_of, swarm};

    fn encrypted(members: Members) -> Snapshot {
        let record = Encryption {
            stage: Stage::On,
            mtu: 1440,
            ..Encryption::default()
        };
        Snapshot {
            record,
            members,
            data_path_port: 4789,
            ..Snapshot::default()
        }
    }

    fn put_behind_nat(members: &mut Members, name: &str, router: &str) {
        let peer = members.get_mut(name).unwrap().peer.as_mut().unwrap();
        peer.seen_endpoints = vec![format!("{router}:1024")];
        peer.node_addr = format!("{}:7946", peer.addresses[0]);
    }

    #[test]
    fn a_relayed_path_has_its_manager_and_its_reason() {
        let mut members = swarm(&["m", "a", "b"], 0);
        report_of(&mut members, "a")
            .paths
            .get_mut("b")
            .unwrap()
            .relay = "m".to_owned();
        let described = |members: &Members| {
            let status = encrypted(members.clone()).status(Some("a"));
            assert!(status.problems.is_empty());
            Vec::from_iter(status.paths.iter().map(NodePath::describe))
        };
        assert_eq!(
            described(&members),
            [
                "relayed by m, 1.5 ms: no packets pass to 192.0.2.3 on 4790/udp",
                "direct, 1.5 ms"
            ]
        );
        put_behind_nat(&mut members, "b", "198.51.100.2");
        assert!(described(&members)[0].ends_with("to 192.0.2.2 on 4790/udp"));
        put_behind_nat(&mut members, "a", "198.51.100.1");
        assert!(described(&members)[0].contains("both nodes are behind NAT"));
    }

    #[test]
    fn only_a_ready_node_that_is_unreachable_is_a_problem() {
        let mut members = swarm(&["m", "a"], 0);
        report_of(&mut members, "m")
            .paths
            .get_mut("a")
            .unwrap()
            .set_state(State::Unreachable);
        assert_eq!(
            encrypted(members.clone()).problems()[0].text,
            "m does not reach a"
        );
        members.get_mut("a").unwrap().is_ready = false;
        assert!(encrypted(members).problems().is_empty());
    }

    #[test]
    fn a_node_that_has_not_answered_a_check_is_named() {
        let mut members = swarm(&["m", "a", "b"], 0);
        report_of(&mut members, "m").check = 7;
        members.get_mut("b").unwrap().report = None;
        let snapshot = encrypted(members);
        assert_eq!(snapshot.untested_nodes(None, 7).unwrap().about.len(), 2);
        assert!(snapshot.untested_nodes(Some("m"), 7).is_none());
    }

    #[test]
    fn a_manager_behind_nat_is_a_problem() {
        let mut members = swarm(&["m1", "m2"], 0);
        put_behind_nat(&mut members, "m2", "198.51.100.2");
        let problems = encrypted(members).problems();
        assert_eq!(problems[0].text, "m2 has no address that m1 can reach");
    }

    #[test]
    fn a_node_of_another_address_family_is_named_as_such() {
        let mut members = swarm(&["m", "a"], 0);
        let odd = members.get_mut("a").unwrap().peer.as_mut().unwrap();
        odd.addresses = vec!["2001:db8::2".to_owned()];
        let paths = &mut report_of(&mut members, "a").paths;
        paths.get_mut("m").unwrap().set_state(State::Unreachable);
        let status = encrypted(members).status(Some("a"));
        assert_eq!(status.paths[0].reason, OTHER_FAMILY);
        assert_eq!(status.problems[0].why, OTHER_FAMILY);
    }

    #[test]
    fn the_doctor_names_the_nodes_that_would_not_hear_of_a_removal() {
        let mut members = swarm(&["m", "a"], 0);
        members.get_mut("a").unwrap().is_ready = false;
        let problems = encrypted(members).status(None).problems;
        assert!(problems[0].text.ends_with("may keep its access to a"));
    }
}
