//! A simulated network. It delays, loses, duplicates and reorders messages, and cuts links in each
//! direction separately.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message as _;
use skep_objects::raftpb::Message;

use super::random::Random;

/// The latest that a message may arrive for the second time: ten seconds. By then its term may be over, and its
/// receiver may have started again.
const MAX_DELAY: u64 = 400;

#[derive(Debug, Default)]
pub struct Network {
    /// Messages in transit, by the time of their arrival.
    under_way: BTreeMap<(u64, u64), Message>,
    sent: u64,
    /// Links that are cut, as (from, to).
    cut: BTreeSet<(u64, u64)>,
    /// One in this many messages is lost, and as many are duplicated. 0 means none.
    pub loss: u64,
    /// The most ticks that a message may take.
    pub delay: u64,
}

impl Network {
    pub fn send(&mut self, message: Message, now: u64, random: &mut Random) {
        // As bytes, since only what is encoded arrives.
        let message = Message::decode(message.encode_to_vec().as_slice()).unwrap();
        if self.cut.contains(&(message.from(), message.to())) {
            return;
        }
        if self.loss > 0 && random.once_in(self.loss) {
            return;
        }
        if self.loss > 0 && random.once_in(self.loss) {
            let late = if random.once_in(4) {
                random.below(MAX_DELAY)
            } else {
                0
            };
            self.carry(message.clone(), now + late, random);
        }
        self.carry(message, now, random);
    }

    fn carry(&mut self, message: Message, now: u64, random: &mut Random) {
        self.sent += 1;
        let arrival = now + 1 + random.below(self.delay.max(1));
        self.under_way.insert((arrival, self.sent), message);
    }

    /// Returns the messages that have arrived by now.
    pub fn arrived(&mut self, now: u64) -> Vec<Message> {
        let later = self.under_way.split_off(&(now + 1, 0));
        std::mem::replace(&mut self.under_way, later)
            .into_values()
            .collect()
    }

    /// Cuts random links between the members: a whole group, or single directions.
    pub fn partition(&mut self, members: &[u64], random: &mut Random) {
        self.cut.clear();
        if random.once_in(3) {
            for _ in 0..=random.below(3) {
                let link = (*random.pick(members), *random.pick(members));
                self.cut.insert(link);
            }
            return;
        }
        let side: BTreeSet<u64> = members
            .iter()
            .copied()
            .filter(|_| random.once_in(2))
            .collect();
        let one_way = random.once_in(4);
        for a in members.iter().filter(|a| side.contains(a)) {
            for b in members.iter().filter(|b| !side.contains(b)) {
                self.cut.insert((*a, *b));
                if !one_way {
                    self.cut.insert((*b, *a));
                }
            }
        }
    }

    pub fn heal(&mut self) {
        self.cut.clear();
        self.loss = 0;
        self.delay = 1;
    }

    /// Loses the messages in transit except those for which `keep` is true, which stand for old
    /// ones.
    pub fn forget(&mut self, keep: impl Fn(&Message) -> bool) {
        self.under_way.retain(|_, message| keep(message));
    }
}
