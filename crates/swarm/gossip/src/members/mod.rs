//! The members and their states, based on their own announcements, those of others, and probes.

mod probes;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::message::{Belief, Message, News};
use crate::rounds::Rounds;

pub(crate) use self::probes::{Probe, Probes};

/// More than a swarm has.
const MAX_MEMBERS: usize = 10_000;
/// How long a member that has gone is remembered: old news of it must not bring it back, and it may still object.
const MEMORY: Duration = Duration::from_secs(600);
/// How long a suspected member has to refute the suspicion in a small group.
const SUSPICION: Duration = Duration::from_secs(4);
/// The factor by which that time is longer while no other member confirms the suspicion.
const LONE_SUSPICION: u32 = 6;
/// Others that must share a suspicion.
const CONFIRMATIONS: usize = 2;

#[derive(Debug)]
pub(crate) struct Member {
    pub address: SocketAddr,
    pub incarnation: u32,
    pub belief: Belief,
    since: Instant,
    suspected_by: BTreeSet<String>,
}

impl Member {
    /// Whether it counts as living.
    pub fn is_up(&self) -> bool {
        matches!(self.belief, Belief::Alive | Belief::Suspect)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum MemberChange {
    /// New, or back.
    Up(String),
    Gone(String),
    /// Others took this member for dead, and may have forgotten what it said.
    Doubted,
}

#[derive(Debug)]
pub(crate) struct Members {
    pub name: String,
    pub address: SocketAddr,
    incarnation: u32,
    is_leaving: bool,
    all: BTreeMap<String, Member>,
    /// News to broadcast to all members.
    pub rounds: Rounds,
    changes: Vec<MemberChange>,
}

impl Members {
    /// The incarnation must be higher than that of an earlier run of the same name.
    pub fn new(name: String, address: SocketAddr, incarnation: u32) -> Members {
        let mut members = Members {
            name,
            address,
            incarnation,
            is_leaving: false,
            all: BTreeMap::new(),
            rounds: Rounds::default(),
            changes: Vec::new(),
        };
        members.tell(&members.own_news());
        members
    }

    pub fn get(&self, name: &str) -> Option<&Member> {
        self.all.get(name)
    }

    pub fn at(&self, address: SocketAddr) -> Option<&str> {
        let mut up = self.up();
        let found = up.find(|(_, member)| member.address == address)?;
        Some(found.0)
    }

    /// The others that count as living.
    pub fn up(&self) -> impl Iterator<Item = (&str, &Member)> {
        let all = self.all.iter().filter(|(_, member)| member.is_up());
        all.map(|(name, member)| (name.as_str(), member))
    }

    /// Members that were declared dead without announcing that they leave.
    pub fn lost(&self) -> impl Iterator<Item = SocketAddr> {
        let all = self.all.values();
        let lost = all.filter(|member| member.belief == Belief::Dead);
        lost.map(|member| member.address)
    }

    /// The recipients of gossip, including members that were recently declared dead and may refute that.
    pub fn listeners(&self) -> Vec<SocketAddr> {
        let hears = |member: &&Member| member.belief != Belief::Left;
        let listeners = self.all.values().filter(hears);
        listeners.map(|member| member.address).collect()
    }

    pub fn changes(&mut self) -> Vec<MemberChange> {
        std::mem::take(&mut self.changes)
    }

    fn own_news(&self) -> News {
        News {
            belief: Belief::Alive,
            name: self.name.clone(),
            incarnation: self.incarnation,
            address: Some(self.address),
            from: String::new(),
        }
    }

    /// What this member believes of all, itself first.
    pub fn state(&self) -> Vec<News> {
        let others = self.all.iter().map(|(name, member)| News {
            belief: member.belief,
            name: name.clone(),
            incarnation: member.incarnation,
            address: Some(member.address),
            from: String::new(),
        });
        std::iter::once(self.own_news()).chain(others).collect()
    }

    fn tell(&mut self, news: &News) {
        let message = Message::News(news.clone()).write();
        self.rounds.add(format!("member {}", news.name), message);
    }

    /// Merges the state of another member. Its claim that a member is dead counts only as a suspicion.
    pub fn merge(&mut self, now: Instant, state: Vec<News>) {
        for mut news in state {
            match news.belief {
                Belief::Alive => {}
                Belief::Left => news.from.clone_from(&news.name),
                Belief::Suspect | Belief::Dead => {
                    news.belief = Belief::Suspect;
                    news.from.clone_from(&self.name);
                }
            }
            self.hear(now, news);
        }
    }

    pub fn hear(&mut self, now: Instant, news: News) {
        if news.name == self.name {
            self.hear_of_itself(&news);
        } else if news.belief == Belief::Alive {
            self.hear_of_life(now, news);
        } else {
            self.hear_of_trouble(now, news);
        }
    }

    /// Refutes any claim that is older than this run, or false.
    fn hear_of_itself(&mut self, news: &News) {
        let is_true = news.belief == Belief::Alive && news.address == Some(self.address);
        let is_new = news.incarnation > self.incarnation;
        let is_doubt = news.belief != Belief::Alive && news.incarnation == self.incarnation;
        if self.is_leaving || !(is_new || is_doubt) {
            return;
        }
        self.incarnation = news.incarnation.saturating_add(1);
        self.tell(&self.own_news());
        if !is_true {
            self.changes.push(MemberChange::Doubted);
        }
    }

    fn hear_of_life(&mut self, now: Instant, news: News) {
        let Some(address) = news.address else { return };
        let old = self.all.get(&news.name);
        let is_old = old.is_some_and(|old| news.incarnation <= old.incarnation);
        if is_old || (old.is_none() && self.all.len() >= MAX_MEMBERS) {
            return;
        }
        let was_up = old.is_some_and(Member::is_up);
        if old.is_none() {
            // A member that restarts under another name takes the place of the one before. That is remembered, or
            // old news of it would take the place back.
            let before = self.at(address).map(str::to_owned);
            if let Some(before) = before
                && let Some(member) = self.all.get_mut(&before)
            {
                (member.belief, member.since) = (Belief::Dead, now);
                self.changes.push(MemberChange::Gone(before));
            }
        }
        self.tell(&news);
        let member = Member {
            address,
            incarnation: news.incarnation,
            belief: Belief::Alive,
            since: now,
            suspected_by: BTreeSet::new(),
        };
        self.all.insert(news.name.clone(), member);
        if !was_up {
            self.changes.push(MemberChange::Up(news.name));
        }
    }

    fn hear_of_trouble(&mut self, now: Instant, news: News) {
        let Some(member) = self.all.get_mut(&news.name) else {
            return;
        };
        if news.incarnation < member.incarnation || !member.is_up() {
            return;
        }
        member.incarnation = news.incarnation;
        if news.belief == Belief::Suspect {
            let is_first = member.belief == Belief::Alive;
            let is_enough = member.suspected_by.len() > CONFIRMATIONS;
            if is_enough || !member.suspected_by.insert(news.from.clone()) {
                return;
            }
            if is_first {
                (member.belief, member.since) = (Belief::Suspect, now);
            }
        } else {
            (member.belief, member.since) = (news.belief, now);
            self.changes.push(MemberChange::Gone(news.name.clone()));
        }
        self.tell(&news);
    }

    /// A member has not answered.
    pub fn suspect(&mut self, now: Instant, name: &str) {
        if let Some(member) = self.all.get(name) {
            let news = News {
                belief: Belief::Suspect,
                name: name.to_owned(),
                incarnation: member.incarnation,
                address: None,
                from: self.name.clone(),
            };
            self.hear(now, news);
        }
    }

    /// How long a suspected member has to refute the suspicion.
    fn suspicion_timeout(&self, member: &Member) -> Duration {
        let members = self.up().count() + 1;
        let digits = u32::try_from(members).unwrap_or(u32::MAX).max(10).ilog10();
        let short = SUSPICION * digits;
        let others = member.suspected_by.len().saturating_sub(1);
        // With three members, no other member could confirm a suspicion.
        if members <= CONFIRMATIONS + 1 || others >= CONFIRMATIONS {
            short
        } else {
            short * (LONE_SUSPICION / (1 + u32::try_from(others).unwrap_or_default()))
        }
    }

    /// Declares members dead that did not refute a suspicion, and forgets those that left long ago.
    pub fn expire(&mut self, now: Instant) {
        let age = |member: &Member| now.saturating_duration_since(member.since);
        self.all
            .retain(|_, member| member.is_up() || age(member) < MEMORY);
        let is_over = |member: &Member| {
            member.belief == Belief::Suspect && age(member) >= self.suspicion_timeout(member)
        };
        let over = self.all.iter().filter(|(_, member)| is_over(member));
        let over: Vec<(String, u32)> = over
            .map(|(name, member)| (name.clone(), member.incarnation))
            .collect();
        for (name, incarnation) in over {
            let news = News {
                belief: Belief::Dead,
                name,
                incarnation,
                address: None,
                from: self.name.clone(),
            };
            self.hear(now, news);
        }
    }

    /// Says that this member leaves for good.
    pub fn leave(&mut self) {
        self.is_leaving = true;
        let news = News {
            belief: Belief::Left,
            from: self.name.clone(),
            ..self.own_news()
        };
        self.tell(&news);
    }
}
