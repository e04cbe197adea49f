//! Tests of single situations between a few members. The test delivers their messages.

mod leaving;
mod rotation;
mod succession;

use std::sync::Arc;

use skep_objects::raftpb::Message;
use skep_store::ManualClock;
use skep_store::disk::SimDisk;
use skep_store::raft::{Member, RaftConfig, Start, SteppedMember};
use skep_store::seal::{Dek, DekSet};

fn open(id: u64, disk: &SimDisk, start: Start) -> SteppedMember {
    open_with(id, disk, start, |_| {})
}

fn open_with(id: u64, disk: &SimDisk, start: Start, change: fn(&mut RaftConfig)) -> SteppedMember {
    let keys = DekSet::new(Dek::new([1; 32])).with_older(Dek::new([2; 32]));
    let mut config = RaftConfig::new(start, format!("n{id}"), format!("h{id}:1"), keys, id);
    change(&mut config);
    let mut salt = u128::from(disk.syncs() + 1) << 64 | u128::from(id) << 32;
    let salts = move || {
        salt += 1;
        salt.to_le_bytes()
    };
    let clock = Arc::new(ManualClock::default());
    SteppedMember::open(config, Arc::new(disk.clone()), clock, salts).unwrap()
}

fn member(raft_id: u64) -> Member {
    Member {
        raft_id,
        node_id: format!("n{raft_id}"),
        addr: format!("h{raft_id}:1"),
    }
}

/// Delivers all messages between the members 1, 2 and so on, except lost ones, until there are none.
fn talk(members: &mut [SteppedMember], is_lost: impl Fn(&Message) -> bool) {
    loop {
        let sent = members.iter_mut().flat_map(SteppedMember::take_messages);
        let mut messages: Vec<Message> = sent.collect();
        messages.retain(|message| !is_lost(message));
        if messages.is_empty() {
            return;
        }
        for message in messages {
            let place = usize::try_from(message.to() - 1).unwrap();
            members[place].step(message);
        }
    }
}

fn lose_nothing(_: &Message) -> bool {
    false
}
