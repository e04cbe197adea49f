//! Describes the paths between nodes, and what an operator has to mend. Pure.

use skep_manager::support::{Encryption, EncryptionStage as Stage};
use skep_objects::encryption::{
    EncryptionState, EncryptionStatus, NodePath, PathState, VXLAN_OVERHEAD,
};
use skep_objects::problems::{Level, Problem, Subject, list};
use skep_objects::skep_v1::{TunnelPath, TunnelPeer, tunnel_path::State};

use crate::members::{Member, Members, name_of, with_tunnel};
use crate::switch::{next_stage, obstacles};

pub(crate) const CHECK: &str = "encryption";

/// The state of the swarm at one moment.
pub(crate) struct Snapshot {
    pub record: Encryption,
    pub members: Members,
    pub data_path_port: u32,
}

impl Snapshot {
    /// With the paths from one node, or from all.
    pub fn status(&self, from: Option<&str>) -> EncryptionStatus {
        let state = match self.record.stage {
            Stage::Off => return EncryptionStatus::default(),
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
        EncryptionStatus {
            state,
            mtu: self.record.mtu.saturating_sub(VXLAN_OVERHEAD),
            paths,
            problems: self.problems(),
        }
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
        let port = self.data_path_port + 1;
        match (from.router(), to.router()) {
            _ if to.is_down => "the node is down".to_owned(),
            (Some(one), Some(other)) if one != other => {
                "both nodes are behind NAT, and their routers let no direct packets through"
                    .to_owned()
            }
            // The node behind NAT has to open the path, so the other one's port is closed.
            (None, Some(_)) => format!("no packets pass to {} on {port}/udp", from.addresses[0]),
            _ => format!("no packets pass to {} on {port}/udp", to.addresses[0]),
        }
    }

    pub fn problems(&self) -> Vec<Problem> {
        let mut found = Vec::from_iter(self.unfinished_switch());
        if self.record.stage == Stage::On {
            for (id, member) in with_tunnel(&self.members).filter(|(_, member)| member.is_ready) {
                found.extend(self.unreachable_from(id, member));
                found.extend(self.manager_behind_nat(id, member));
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
            text: "Encryption is being switched".to_owned(),
            why: summary(&waits_for),
            advice: "the switch continues when these nodes are back, or have been removed"
                .to_owned(),
            ..Problem::default()
        })
    }

    fn unreachable_from(&self, id: &str, member: &Member) -> Option<Problem> {
        let paths = member.report.as_ref()?.paths.iter();
        let failed = paths.filter(|(_, path)| path.state() == State::Unreachable);
        let nodes = failed
            .filter_map(|(other, _)| self.members.get(other))
            .filter(|other| other.is_ready);
        let names = list(nodes.map(|other| other.name.as_str()));
        (!names.is_empty()).then(|| Problem {
            check: CHECK.to_owned(),
            source: "paths".to_owned(),
            text: format!("{} does not reach {names}", member.name),
            why: "no packets pass, directly or through a manager".to_owned(),
            advice: format!(
                "open {}/udp on the managers, and let every node send to it",
                self.data_path_port + 1
            ),
            about: vec![Subject::new("nodes", id, &member.name)],
            ..Problem::default()
        })
    }

    /// Raft and joining do not use the tunnel, so they do not get through a manager's NAT.
    fn manager_behind_nat(&self, id: &str, member: &Member) -> Option<Problem> {
        let manager = member.peer.as_ref().filter(|peer| peer.is_manager)?;
        let router = manager.router()?;
        let advertised = manager.node_addr.parse::<std::net::SocketAddr>().ok()?.ip();
        let is_outside = |other: &&Member| {
            other
                .peer
                .as_ref()
                .is_some_and(|peer| peer.has_nat_towards(manager))
        };
        let outside = list(
            self.members
                .values()
                .filter(is_outside)
                .map(|other| other.name.as_str()),
        );
        (advertised != router && !outside.is_empty()).then(|| Problem {
            check: CHECK.to_owned(),
            source: "address".to_owned(),
            text: format!("The manager {} has no address that {outside} can reach", member.name),
            why: format!("it advertises {advertised}, and is behind NAT at {router}"),
            advice: format!(
                "demote it, or forward its ports and run `skep swarm move --advertise-addr {router}` there"
            ),
            about: vec![Subject::new("nodes", id, &member.name)],
            ..Problem::default()
        })
    }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::fixtures::{report_of, swarm};

    fn encrypted(members: Members) -> Snapshot {
        let record = Encryption {
            stage: Stage::On,
            step: 0,
            mtu: 1440,
        };
        Snapshot {
            record,
            members,
            data_path_port: 4789,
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
    fn a_manager_behind_nat_is_a_problem() {
        let mut members = swarm(&["m1", "m2"], 0);
        put_behind_nat(&mut members, "m2", "198.51.100.2");
        let problems = encrypted(members).problems();
        assert_eq!(
            problems[0].text,
            "The manager m2 has no address that m1 can reach"
        );
    }
}
