//! Members on a network that loses packets, with a clock that the test moves.

use std::collections::VecDeque;

use super::*;

const STEP: Duration = Duration::from_millis(100);
const NETWORK: &str = "n";

struct Swarm {
    now: Instant,
    members: BTreeMap<SocketAddr, Gossip>,
    cut: BTreeSet<SocketAddr>,
    dice: Dice,
    /// Of a hundred packets so many are lost.
    lost_percent: usize,
    incarnation: u32,
}

fn address(number: u8) -> SocketAddr {
    SocketAddr::from(([192, 0, 2, number], 7946))
}

fn endpoint(id: &str) -> OwnEndpoint {
    OwnEndpoint {
        id: id.into(),
        network: NETWORK.into(),
        peer: PeerRecord {
            address: format!("10.0.1.{id}/24"),
            ..PeerRecord::default()
        },
        record: Some(EndpointRecord {
            name: format!("web.{id}"),
            ..EndpointRecord::default()
        }),
    }
}

impl Swarm {
    fn new(members: u8, lost_percent: usize) -> Swarm {
        let mut swarm = Swarm {
            now: Instant::now(),
            members: BTreeMap::new(),
            cut: BTreeSet::new(),
            dice: Dice::new(7),
            lost_percent,
            incarnation: 0,
        };
        (1..=members).for_each(|number| swarm.start(number));
        swarm
    }

    /// Starts a member with an endpoint of its number, that knows the first member only.
    fn start(&mut self, number: u8) {
        self.incarnation += 1;
        let identity = Identity {
            node_id: format!("node{number}"),
            address: address(number),
            incarnation: self.incarnation,
            asks_all: true,
            seed: number.into(),
        };
        let mut member = Gossip::new(self.now, identity);
        let networks = [NETWORK.to_owned()].into();
        member.set(self.now, &networks, vec![endpoint(&number.to_string())]);
        member.join(self.now, address(1));
        self.members.insert(address(number), member);
    }

    fn step(&mut self) {
        self.now += STEP;
        let mut outputs = VecDeque::new();
        for (address, member) in &mut self.members {
            member.tick(self.now);
            outputs.extend(
                member
                    .outputs()
                    .into_iter()
                    .map(|output| (*address, output)),
            );
        }
        while let Some((from, output)) = outputs.pop_front() {
            let (Output::Packet { to, .. } | Output::Stream { to, .. }) = &output;
            let to = *to;
            let is_cut = self.cut.contains(&from) || self.cut.contains(&to);
            match output {
                Output::Packet { messages, .. } => {
                    let is_lost = self.dice.pick((0..100).collect(), 1)[0] < self.lost_percent;
                    let receiver = self.members.get_mut(&to);
                    if let Some(receiver) = receiver.filter(|_| !is_lost && !is_cut) {
                        receiver.packet(self.now, from, &messages);
                    }
                }
                Output::Stream {
                    message, exchange, ..
                } => {
                    let receiver = self.members.get_mut(&to).filter(|_| !is_cut);
                    let answer = receiver.and_then(|it| it.stream(self.now, &message));
                    if let Some(sender) = self.members.get_mut(&from) {
                        sender.ended(self.now, to, exchange, answer.as_deref());
                    }
                }
            }
            for address in [from, to] {
                if let Some(member) = self.members.get_mut(&address) {
                    let more = member.outputs().into_iter();
                    outputs.extend(more.map(|output| (address, output)));
                }
            }
        }
    }

    /// Steps until it holds for every member that answers. Returns how long that took.
    fn until(&mut self, limit: Duration, holds: impl Fn(&Gossip) -> bool) -> Duration {
        let start = self.now;
        loop {
            let mut members = self.members.iter();
            if members.all(|(address, member)| self.cut.contains(address) || holds(member)) {
                return self.now - start;
            }
            assert!(self.now - start < limit, "not within {limit:?}");
            self.step();
        }
    }
}

/// The names that a member knows on the network.
fn names(member: &Gossip) -> Vec<String> {
    let endpoints = member.endpoints(NETWORK).into_iter();
    let names = endpoints.filter_map(|endpoint| Some(endpoint.record?.name));
    let mut names: Vec<String> = names.collect();
    names.sort_unstable();
    names
}

fn all(members: std::ops::RangeInclusive<u8>) -> Vec<String> {
    members.map(|number| format!("web.{number}")).collect()
}

#[test]
fn members_find_each_other_through_one_of_them() {
    let mut swarm = Swarm::new(5, 20);
    let wanted = all(1..=5);
    swarm.until(Duration::from_secs(3), |member| names(member) == wanted);
    swarm.until(Duration::from_secs(3), Gossip::is_complete);
}

#[test]
fn a_change_reaches_everybody_at_once_and_if_packets_are_lost_soon() {
    for (lost, millis) in [(0, 100), (30, 2000)] {
        let mut swarm = Swarm::new(6, lost);
        let wanted = all(1..=6);
        swarm.until(Duration::from_secs(5), |member| names(member) == wanted);
        let now = swarm.now;
        let member = swarm.members.get_mut(&address(3)).unwrap();
        let networks = [NETWORK.to_owned()].into();
        member.set(now, &networks, vec![endpoint("3"), endpoint("9")]);
        let has = |member: &Gossip| names(member).contains(&"web.9".to_owned());
        swarm.until(Duration::from_millis(millis), has);
    }
}

#[test]
fn a_lost_member_is_forgotten_and_returns_with_what_it_said() {
    let mut swarm = Swarm::new(4, 5);
    let (everything, rest) = (all(1..=4), all(1..=3));
    swarm.until(Duration::from_secs(3), |member| names(member) == everything);
    swarm.cut.insert(address(4));
    swarm.until(Duration::from_secs(40), |member| names(member) == rest);
    swarm.cut.clear();
    // The others ask it no more. It finds them again by its own rounds.
    swarm.until(Duration::from_secs(40), |member| {
        names(member) == everything
    });
}

#[test]
fn a_member_that_restarts_quickly_is_not_missed() {
    let mut swarm = Swarm::new(3, 0);
    let wanted = all(1..=3);
    swarm.until(Duration::from_secs(3), |member| names(member) == wanted);
    swarm.members.remove(&address(2));
    for _ in 0..20 {
        swarm.step();
    }
    swarm.start(2);
    for _ in 0..100 {
        swarm.step();
        let others = [1, 3].map(|number| names(&swarm.members[&address(number)]));
        assert_eq!(others, [wanted.clone(), wanted.clone()]);
    }
    assert_eq!(names(&swarm.members[&address(2)]), wanted);
}

#[test]
fn what_a_member_said_goes_with_it() {
    let mut swarm = Swarm::new(3, 0);
    let wanted = all(1..=3);
    swarm.until(Duration::from_secs(3), |member| names(member) == wanted);
    let now = swarm.now;
    swarm.members.get_mut(&address(3)).unwrap().leave(now);
    swarm.step();
    let leaver = swarm.members.remove(&address(3)).unwrap();
    assert_eq!(names(&leaver), [""; 0]);
    let rest = all(1..=2);
    swarm.until(Duration::from_secs(1), |member| names(member) == rest);
    let has_gone = |member: &Gossip| member.members.up().count() == 1;
    swarm.until(Duration::from_secs(1), has_gone);
}

#[test]
fn members_of_skep_and_of_dockerd_are_distinguished() {
    let mut member = Gossip::new(
        Instant::now(),
        Identity {
            node_id: "me".into(),
            address: address(1),
            incarnation: 1,
            asks_all: false,
            seed: 1,
        },
    );
    let news = |name: &str, number| crate::message::News {
        belief: crate::message::Belief::Alive,
        name: name.into(),
        incarnation: 1,
        address: Some(address(number)),
        from: String::new(),
    };
    let messages = [news("skep-other", 2), news("0123456789ab", 3)];
    for news in messages {
        let packet = Message::News(news).write();
        member.packet(Instant::now(), address(2), &packet);
    }
    member.tick(Instant::now());
    // A skep node that hears all from the managers asks dockerd's alone.
    let visited = member
        .outputs()
        .into_iter()
        .filter_map(|output| match output {
            Output::Stream { to, .. } => Some(to),
            Output::Packet { .. } => None,
        });
    assert_eq!(visited.collect::<Vec<_>>(), [address(3)]);
}

#[test]
fn a_network_is_reported_when_its_members_have_answered_or_have_had_their_time() {
    for answers in [true, false] {
        let mut swarm = Swarm::new(3, 0);
        let wanted = all(1..=3);
        swarm.until(Duration::from_secs(3), |member| names(member) == wanted);
        let now = swarm.now;
        let member = swarm.members.get_mut(&address(3)).unwrap();
        member.set(now, &BTreeSet::new(), Vec::new());
        member.changed_networks(now);
        member.set(now, &[NETWORK.to_owned()].into(), vec![endpoint("3")]);
        assert_eq!(member.changed_networks(now), BTreeSet::new());
        swarm.cut.extend((!answers).then_some(address(1)));
        swarm.step();
        let member = swarm.members.get_mut(&address(3)).unwrap();
        assert_eq!(member.changed_networks(now).contains(NETWORK), answers);
        let late = member.changed_networks(now + crate::JOIN_TIMEOUT);
        assert_eq!(late.contains(NETWORK), !answers);
    }
}
