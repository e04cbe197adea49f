//! A cluster in one thread: hosts, a network, clients, and the checks after every step.

mod hosts;

use std::collections::{BTreeMap, BTreeSet};

use skep_store::raft::{Health, Role, Start, SteppedMember};

use super::clients::{Clients, list_bytes, numbers};
use super::host::Host;
use super::logs::Logs;
use super::network::Network;
use super::plan::{Faults, Plan};
use super::random::Random;
use super::situations::{Counts, Situations};

/// The most steps until the members agree after all faults have ended: a minute and a half.
const CONVERGENCE_STEPS: u64 = 3_600;

/// The result of a run in which all checks passed.
pub struct Outcome {
    pub acknowledged_appends: usize,
    pub situations: Counts,
}

pub struct Cluster {
    pub(super) plan: Plan,
    pub(super) now: u64,
    pub(super) random: Random,
    pub(super) network: Network,
    pub(super) hosts: BTreeMap<u64, Host>,
    pub(super) next_id: u64,
    /// The nodes that should be managers, in plans with roles.
    pub(super) wanted: BTreeSet<u64>,
    pub(super) clients: Clients,
    leaders: BTreeMap<u64, u64>,
    logs: Logs,
    situations: Situations,
    /// The longest list that any member has shown.
    longest: Vec<u8>,
    salts: u64,
    /// Whether it tells what happens.
    tells: bool,
}

impl Cluster {
    pub fn new(plan: Plan) -> Self {
        let mut cluster = Cluster {
            now: 0,
            random: Random::new(plan.seed),
            network: Network::default(),
            hosts: BTreeMap::new(),
            clients: Clients::default(),
            leaders: BTreeMap::new(),
            logs: Logs::default(),
            situations: Situations::default(),
            longest: Vec::new(),
            next_id: 2,
            wanted: BTreeSet::new(),
            salts: 0,
            tells: std::env::var_os("SKEP_TRACE").is_some(),
            plan,
        };
        cluster.add_host(Start::Bootstrap { raft_id: 1 });
        while cluster.leader().is_none() {
            cluster.step(&Faults::NONE);
        }
        let wanted = cluster.plan.members;
        for count in 2..=wanted {
            cluster.add_member();
            cluster.steps(20, &Faults::NONE);
            // Where a message has one entry and waits for the answer to the one before it, this takes longer.
            while cluster.joined() < count {
                assert!(cluster.now < CONVERGENCE_STEPS, "not all have joined");
                cluster.step(&Faults::NONE);
            }
        }
        cluster.wanted = (1..=wanted).collect();
        cluster
    }

    fn joined(&self) -> u64 {
        let leader = self.leader().expect("nothing went wrong yet");
        self.member_ids(leader).len() as u64
    }

    /// Runs the whole plan: faults, their end, convergence, sometimes a power failure of all hosts,
    /// and the check of the history.
    pub fn run(mut self) -> Outcome {
        let faults = self.plan.faults;
        self.steps(self.plan.steps, &faults);
        self.repair();
        self.converge();
        if self.plan.seed.is_multiple_of(2) {
            self.black_out();
            self.converge();
        }
        Outcome {
            acknowledged_appends: self.check_history(),
            situations: self.situations.counts,
        }
    }

    fn steps(&mut self, steps: u64, faults: &Faults) {
        for _ in 0..steps {
            self.step(faults);
        }
    }

    /// Runs without faults until a new write is acknowledged and all members agree. The time for
    /// this is limited.
    fn converge(&mut self) {
        let deadline = self.now + CONVERGENCE_STEPS;
        let mut mark = None;
        loop {
            assert!(self.now < deadline, "no convergence: {:#?}", self.states());
            self.step(&Faults::NONE);
            let Some(leader) = self.leader() else {
                continue;
            };
            let acknowledged = mark.is_some_and(|n| self.clients.history.is_acknowledged(n));
            if !acknowledged {
                // It was refused, or did not wait for the answer.
                if !mark.is_some_and(|number| self.clients.waits(number)) {
                    mark = Some(self.ask(leader));
                }
                continue;
            }
            let members = self.member_ids(leader);
            let reached = self.hosts[&leader].applied();
            let list = self.list_of(leader);
            let membership = self.member_of(leader).membership().clone();
            let agrees = |id: &u64| {
                let votes = !membership.is_learner(*id);
                let host = self.hosts.get(id);
                host.is_some_and(|host| votes && host.applied() == reached)
                    && self.list_of(*id) == list
            };
            if members.iter().all(agrees) && self.is_as_asked(leader) {
                break;
            }
        }
    }

    /// Checks the clients' answers against the list. Returns the number of acknowledged appends.
    fn check_history(&self) -> usize {
        let leader = self.leader().expect("a converged cluster has a leader");
        let list = self.list_of(leader);
        assert!(
            list.starts_with(&self.longest),
            "a member showed what is no longer there"
        );
        self.clients.history.check(&numbers(&list))
    }

    fn step(&mut self, faults: &Faults) {
        self.now += 1;
        self.chaos(faults);
        self.bring_back();
        self.report_gone();
        for message in self.network.arrived(self.now) {
            self.deliver(message);
        }
        for id in self.ids() {
            self.step_host(id);
        }
        if self.plan.roles && !self.wanted.is_empty() {
            self.manage_roles();
        }
        self.write();
        self.observe();
        self.situations.observe_hosts(&self.hosts);
        if self.tells {
            self.tell();
        }
    }

    /// Lets clients append through the host that they take for the leader. Some stop waiting.
    fn write(&mut self) {
        let hosts = &self.hosts;
        self.clients.part(|id| {
            let host = hosts.get(&id)?;
            host.member.as_ref().map(|_| host.lives)
        });
        if self.clients.len() < 6 && self.random.once_in(2) {
            let ids = self.ids();
            let id = match self.leader() {
                Some(leader) if !self.random.once_in(10) => leader,
                _ => *self.random.pick(&ids),
            };
            if self.hosts[&id].member.is_some() {
                self.ask(id);
            }
        }
        if self.random.once_in(50) {
            let place = usize::try_from(self.random.below(6)).unwrap();
            self.clients.give_up(place);
        }
        for (id, number) in self.clients.poll(self.now) {
            let Some(view) = self.hosts.get(&id).and_then(Host::view) else {
                continue;
            };
            let shows = numbers(&list_bytes(&view)).contains(&number);
            assert!(
                shows,
                "append {number} was acknowledged by {id}, which does not show it"
            );
        }
    }

    /// A client appends on a host that is up.
    fn ask(&mut self, id: u64) -> u32 {
        let store = self.member_of(id).store().clone();
        let life = self.hosts[&id].lives;
        self.clients.ask((id, life), store, self.now)
    }

    /// Looks at every member: who leads, and whether what it shows only grows and agrees.
    fn observe(&mut self) {
        for (id, host) in &mut self.hosts {
            let Some(member) = &host.member else { continue };
            let status = member.status();
            let mut begins_to_lead = false;
            // The only voter wins before its term is on disk, and tells nobody until then. It counts when it has
            // committed an entry, which it does with the same write.
            let is_untold = !status.is_leading && member.membership().is_only_voter(*id);
            if status.role == Role::Leader {
                self.situations.observe_win(host, status.term, !is_untold);
            }
            if status.role == Role::Leader && !is_untold {
                begins_to_lead = !self.leaders.contains_key(&status.term);
                let known = *self.leaders.entry(status.term).or_insert(*id);
                assert_eq!(known, *id, "two leaders in term {}", status.term);
            }
            self.logs.look(*id, self.now, member, begins_to_lead);
            let view = member.store().view();
            if view.version() == host.version {
                continue;
            }
            host.version = view.version();
            let list = list_bytes(&view);
            assert!(
                list.len() >= host.shown,
                "member {id} took back what it showed"
            );
            let common = list.len().min(self.longest.len());
            assert_eq!(
                list[..common],
                self.longest[..common],
                "member {id} shows another list"
            );
            host.shown = list.len();
            if list.len() > self.longest.len() {
                self.longest = list;
            }
        }
    }

    pub(super) fn leader(&self) -> Option<u64> {
        let leads = |host: &Host| host.member.as_ref()?.status().leading_term();
        self.hosts
            .iter()
            .filter_map(|(id, host)| Some((leads(host)?, *id)))
            .max()
            .map(|(_, id)| id)
    }

    /// The leader. None if it is paused or waits for its disk, since it then handles no messages.
    pub(super) fn leader_at_work(&self) -> Option<u64> {
        let is_at_work = |id: &u64| {
            let host = &self.hosts[id];
            host.paused_until <= self.now && host.hanging_since.is_none()
        };
        self.leader().filter(is_at_work)
    }

    /// Whether no later term has had a leader.
    pub(super) fn can_commit(&self, leader: u64) -> bool {
        self.leaders.values().next_back() == Some(&leader)
    }

    pub(super) fn ids(&self) -> Vec<u64> {
        self.hosts.keys().copied().collect()
    }

    pub(super) fn member_of(&mut self, id: u64) -> &mut SteppedMember {
        self.hosts.get_mut(&id).unwrap().member.as_mut().unwrap()
    }

    pub(super) fn member_ids(&self, leader: u64) -> Vec<u64> {
        let member = self.hosts[&leader].member.as_ref().unwrap();
        let members = member.membership().members();
        members.map(|member| member.raft_id).collect()
    }

    fn list_of(&self, id: u64) -> Vec<u8> {
        let view = self.hosts[&id].view();
        view.map(|view| list_bytes(&view)).unwrap_or_default()
    }

    fn states(&self) -> Vec<String> {
        let state = |(id, host): (&u64, &Host)| match &host.member {
            Some(member) if member.status().health == Health::Removed => format!("{id}: removed"),
            Some(member) => format!(
                "{id}: {:?} applied {} members {:?}",
                member.status(),
                member.applied(),
                member.membership()
            ),
            None => format!("{id}: down"),
        };
        self.hosts.iter().map(state).collect()
    }
}
