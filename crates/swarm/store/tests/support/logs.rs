//! What raft promises about the logs of all members: entries of the same index and term are the same, and so is all
//! before them; and a leader has all that was committed before its term.

use std::collections::BTreeMap;

use skep_objects::raftpb::Entry;
use skep_store::raft::SteppedMember;

/// Steps between two looks at the log of a member that does not begin to lead.
const CHECK_INTERVAL: u64 = 16;

/// All entries that any member had, and which of them are committed.
#[derive(Debug, Default)]
pub struct Logs {
    seen: BTreeMap<(u64, u64), Seen>,
    committed: BTreeMap<u64, Committed>,
}

/// An entry, and the term of the one before it, if that was not compacted.
#[derive(Debug)]
struct Seen {
    entry: Entry,
    before: Option<u64>,
}

#[derive(Debug)]
struct Committed {
    /// The entry's term.
    term: u64,
    /// The earliest term in which somebody knew of the commit.
    known_in: u64,
}

impl Logs {
    /// Looks at a member's log. `leads` says that it has just begun to lead.
    pub fn look(&mut self, id: u64, now: u64, member: &SteppedMember, leads: bool) {
        if !leads && !(now + id).is_multiple_of(CHECK_INTERVAL) {
            return;
        }
        let (entries, applied) = (member.log(), member.applied());
        let term = member.status().term;
        self.compare(id, &entries);
        if leads {
            self.check_leader(id, term, &entries);
        }
        for entry in entries.iter().filter(|entry| entry.index() <= applied) {
            let committed = self.committed.entry(entry.index());
            let committed = committed.or_insert(Committed {
                term: entry.term(),
                known_in: term,
            });
            committed.known_in = committed.known_in.min(term);
            let index = entry.index();
            assert_eq!(
                committed.term,
                entry.term(),
                "member {id} committed another entry {index}"
            );
        }
    }

    fn compare(&mut self, id: u64, entries: &[Entry]) {
        let mut before = None;
        for entry in entries {
            let place = (entry.index(), entry.term());
            let seen = self.seen.entry(place).or_insert_with(|| Seen {
                entry: entry.clone(),
                before,
            });
            assert_eq!(
                seen.entry, *entry,
                "member {id} has another entry {place:?}"
            );
            seen.before = seen.before.or(before);
            let is_same = before.is_none() || seen.before == before;
            assert!(is_same, "member {id} has another entry before {place:?}");
            before = Some(entry.term());
        }
    }

    fn check_leader(&self, id: u64, term: u64, entries: &[Entry]) {
        let Some(first) = entries.first().map(Entry::index) else {
            return;
        };
        let earlier = self.committed.range(first..);
        for (index, committed) in earlier.filter(|(_, committed)| committed.known_in < term) {
            let own = entries.get(usize::try_from(index - first).unwrap());
            let own = own.map(Entry::term);
            assert_eq!(
                own,
                Some(committed.term),
                "leader {id} lacks the committed entry {index}"
            );
        }
    }
}
