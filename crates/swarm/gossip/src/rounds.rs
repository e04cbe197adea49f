//! News that is gossiped in rounds: to a few members at a time, and often enough that every member receives it.

use std::collections::VecDeque;

/// How many members a round reaches.
pub(crate) const MEMBERS_PER_ROUND: usize = 3;
/// What may wait. Whatever is dropped comes with the next exchange of everything.
const MAX_WAITING: usize = 4096;
/// The largest payload of a packet, before encryption.
pub(crate) const MAX_PACKET_BYTES: usize = 1400;
/// The longest that a packet's own head can be, and what a message adds to it.
const HEAD_BYTES: usize = 16;
const BYTES_PER_MESSAGE: usize = 8;

#[derive(Debug)]
struct Waiting {
    /// Newer news of the same subject replace it.
    subject: String,
    message: Vec<u8>,
    sent: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Rounds(VecDeque<Waiting>);

/// How often news are sent in a group of so many members.
fn times(members: usize) -> usize {
    let digits = usize::try_from(members.max(1).ilog10()).unwrap_or_default() + 1;
    4 * digits
}

impl Rounds {
    pub fn add(&mut self, subject: String, message: Vec<u8>) {
        self.0.retain(|waiting| waiting.subject != subject);
        if message.len() + HEAD_BYTES + BYTES_PER_MESSAGE > MAX_PACKET_BYTES {
            // It never fits, and comes with the next exchange of everything.
            return;
        }
        self.0.push_front(Waiting {
            subject,
            message,
            sent: 0,
        });
        self.0.truncate(MAX_WAITING);
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The messages of the next packet, which goes to `receivers` out of `members`: those that were sent least come
    /// first.
    pub fn next(&mut self, receivers: usize, members: usize) -> Vec<Vec<u8>> {
        let (mut bytes, mut messages) = (HEAD_BYTES, Vec::new());
        self.0.make_contiguous().sort_by_key(|waiting| waiting.sent);
        for waiting in &mut self.0 {
            let size = waiting.message.len() + BYTES_PER_MESSAGE;
            if bytes + size <= MAX_PACKET_BYTES && messages.len() < usize::from(u8::MAX) {
                bytes += size;
                waiting.sent += receivers;
                messages.push(waiting.message.clone());
            }
        }
        let limit = times(members);
        self.0.retain(|waiting| waiting.sent < limit);
        messages
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn news_are_sent_until_everybody_must_have_heard() {
        let mut rounds = Rounds::default();
        rounds.add("a".into(), vec![1]);
        rounds.add("a".into(), vec![2]);
        assert_eq!(rounds.next(2, 3), [[2]]);
        rounds.add("b".into(), vec![3]);
        assert_eq!(rounds.next(2, 3), [[3], [2]]);
        assert_eq!(rounds.next(2, 3), [[3]]);
        assert!(rounds.is_empty());
    }

    #[test]
    fn a_packet_is_never_too_large() {
        let mut rounds = Rounds::default();
        for number in 0..100 {
            rounds.add(number.to_string(), vec![0; 100]);
        }
        rounds.add("large".into(), vec![0; 1400]);
        let messages = rounds.next(3, 10);
        assert_eq!(messages.len(), 12);
        assert!(crate::message::packet(&messages).len() <= MAX_PACKET_BYTES);
    }
}
