//! Steps of single hosts: messages, crashes and restarts.

use skep_objects::raftpb::Message;
use skep_store::raft::{Start, SteppedMember};

use super::super::host::Host;
use super::super::network::Network;
use super::super::random::Random;
use super::super::situations::Situations;
use super::Cluster;

impl Cluster {
    /// Runs a host's part of a step. Between its messages and its write to disk, the host may lose
    /// power or have to wait.
    pub(super) fn step_host(&mut self, id: u64) {
        let (now, random) = (self.now, &mut self.random);
        let host = self.hosts.get_mut(&id).unwrap();
        host.clock.advance_nanos(25_000_000);
        let (ticks, finishes) = (host.ticks(now), random.once_in(4));
        if host.paused_until > now || (host.hanging_since.is_some() && host.hangs(now)) {
            return;
        }
        let Some(member) = &mut host.member else {
            return;
        };
        // The write that the member was about to make when its disk hung.
        member.carry_out();
        host.waiting
            .drain(..)
            .for_each(|message| member.take(message));
        if ticks {
            member.tick();
        }
        if finishes {
            member.finish_snapshot();
        }
        if random.once_in(3) {
            member.tell_commit();
        }
        while let Some(member) = &mut host.member
            && member.prepare()
        {
            send(member, &mut self.network, &mut self.situations, now, random);
            if host.dies_before_sync {
                let back_at = now + 1 + random.below(60);
                host.lose_power(random, back_at);
                return;
            }
            if host.hangs(now) {
                return;
            }
            host.member.iter_mut().for_each(SteppedMember::carry_out);
        }
        if let Some(member) = &mut host.member {
            member.settle();
            send(member, &mut self.network, &mut self.situations, now, random);
        }
    }

    /// Tells members that the leader's process has ended. Sometimes this is wrong.
    pub(super) fn report_gone(&mut self) {
        if !self.plan.tells_gone || !self.random.once_in(10) {
            return;
        }
        let is_gone = |id: &u64| self.hosts.get(id).is_none_or(|host| host.member.is_none());
        let missing: Vec<(u64, u64)> = self
            .hosts
            .iter()
            .filter(|(_, host)| host.hanging_since.is_none() && host.paused_until <= self.now)
            .filter_map(|(id, host)| Some((*id, host.member.as_ref()?.status().leader?)))
            .filter(|(id, leader)| id != leader && is_gone(leader))
            .collect();
        for (id, leader) in missing {
            self.member_of(id).report_gone(leader);
        }
        if self.random.once_in(20) {
            let ids = self.ids();
            let (id, leader) = (*self.random.pick(&ids), *self.random.pick(&ids));
            let host = self.hosts.get_mut(&id).unwrap();
            if let Some(member) = host
                .member
                .as_mut()
                .filter(|_| host.hanging_since.is_none())
            {
                member.report_gone(leader);
            }
        }
    }

    pub(super) fn deliver(&mut self, message: Message) {
        let (from, to) = (message.from(), message.to());
        let receiver = self.hosts.get(&to).and_then(|host| host.member.as_ref());
        if receiver.is_some_and(|member| member.membership().dismisses(to, from)) {
            let sender = self.hosts.get_mut(&from);
            if let Some(member) = sender.and_then(|host| host.member.as_mut()) {
                member.report_removed();
            }
            return;
        }
        self.situations.observe_message(&message, &self.hosts);
        if let Some(host) = self.hosts.get_mut(&to)
            && host.member.is_some()
        {
            host.waiting.push(message);
        }
    }

    pub fn add_host(&mut self, start: Start) {
        let id = match &start {
            Start::Bootstrap { raft_id } | Start::Join { raft_id, .. } => *raft_id,
        };
        let host = Host::new(id, start, self.now, &self.plan, &mut self.random);
        self.hosts.insert(id, host);
        self.bring_back();
    }

    pub(super) fn bring_back(&mut self) {
        let now = self.now;
        for host in self.hosts.values_mut() {
            if host.has_failed() && host.dies_at_sync {
                host.end_program(now + 1 + self.random.below(20));
            } else if host.has_failed() {
                host.lose_power(&mut self.random, now + 12);
            }
            if host.member.is_some() || host.back_at > now {
                continue;
            }
            self.salts += 1;
            if !host.start(&self.plan, self.salts) {
                host.back_at = now + 5;
            }
        }
    }
}

/// Sends a member's messages.
fn send(
    member: &mut SteppedMember,
    network: &mut Network,
    situations: &mut Situations,
    now: u64,
    random: &mut Random,
) {
    for message in member.take_messages() {
        let is_snapshot = message.snapshot.as_ref().is_some_and(|s| s.data.is_some());
        let to = message.to();
        network.send(message, now, random);
        if is_snapshot {
            situations.observe_snapshot_report(member);
            // The report is sometimes wrong, because raft must not depend on it.
            member.report_snapshot(to, !random.once_in(4));
        }
    }
}
