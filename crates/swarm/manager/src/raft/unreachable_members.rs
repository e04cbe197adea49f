//! Members that this manager cannot reach, and what that means for the quorum.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::SystemTime;

use parking_lot::Mutex;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// The error for a lost quorum. Clients search for its first sentence, which is Docker's.
pub(super) const NO_LEADER: &str =
    "The swarm does not have a leader. Electing one needs a majority of the managers.";

/// Members that did not accept the last message.
#[derive(Debug, Default)]
pub(super) struct UnreachableMembers {
    since: Mutex<BTreeMap<u64, SystemTime>>,
}

impl UnreachableMembers {
    /// Records that the member accepted a message.
    pub(super) fn reached(&self, raft_id: u64) {
        let mut since = self.since.lock();
        since.remove(&raft_id);
    }

    /// Records that the member did not accept a message.
    pub(super) fn failed(&self, raft_id: u64) {
        let mut since = self.since.lock();
        since.entry(raft_id).or_insert_with(SystemTime::now);
    }

    /// Since when the member has accepted no message. None if it accepted the last one.
    pub(super) fn since(&self, raft_id: u64) -> Option<SystemTime> {
        let since = self.since.lock();
        since.get(&raft_id).copied()
    }
}

/// A manager for the diagnosis.
#[derive(Debug, Clone)]
pub(super) struct KnownManager {
    /// The host name, or the node id if that is unknown.
    pub(super) name: String,
    pub(super) addr: String,
    /// Since when the manager is unreachable. None if it is reachable.
    pub(super) missing_since: Option<SystemTime>,
}

/// The diagnosis and the advice for a user while there is no leader. `own` is this manager's
/// address.
pub(super) fn diagnosis(managers: &[KnownManager], own: &str) -> String {
    let missing: Vec<&KnownManager> = managers
        .iter()
        .filter(|manager| manager.missing_since.is_some())
        .collect();
    let (all, quorum) = (managers.len(), managers.len() / 2 + 1);
    let mut text = NO_LEADER.to_owned();
    if all - missing.len() >= quorum {
        text.push_str(
            " This manager reaches enough of the others: an election is under way, or they cannot \
             reach each other.",
        );
        return text;
    }
    let _ = write!(
        text,
        " This manager cannot reach {} of {all}, of which {quorum} are needed:",
        missing.len()
    );
    for (at, manager) in missing.iter().enumerate() {
        let comma = if at == 0 { "" } else { "," };
        let since = manager.missing_since.map(rfc3339).unwrap_or_default();
        let _ = write!(
            text,
            "{comma} {} ({}) since {since}",
            manager.name, manager.addr
        );
    }
    let _ = write!(
        text,
        ". Start them again, or fix the network between them and this one; tasks keep running meanwhile. Only \
         if they are permanently lost, run on this manager: docker swarm init \
         --force-new-cluster --advertise-addr {own}"
    );
    text
}

fn rfc3339(at: SystemTime) -> String {
    let at = OffsetDateTime::from(at);
    let seconds = at.replace_nanosecond(0).unwrap_or(at);
    seconds.format(&Rfc3339).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn manager(name: &str, missing: bool) -> KnownManager {
        let at = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000_000);
        KnownManager {
            name: name.to_owned(),
            addr: format!("{name}:2377"),
            missing_since: missing.then_some(at),
        }
    }

    #[test]
    fn the_missing_are_named_with_the_way_out() {
        let managers = [manager("a", false), manager("b", true), manager("c", true)];
        let text = diagnosis(&managers, "a:2377");
        let rest = text.strip_prefix(NO_LEADER).unwrap();
        assert_eq!(
            rest,
            " This manager cannot reach 2 of 3, of which 2 are needed: b (b:2377) since \
             2001-09-09T01:46:40Z, c (c:2377) since 2001-09-09T01:46:40Z. Start them again, or fix the network \
             between them and this one; tasks keep running meanwhile. Only if they are permanently lost, run on \
             this manager: docker swarm init --force-new-cluster \
             --advertise-addr a:2377"
        );
    }

    #[test]
    fn where_enough_answer_no_new_cluster_is_advised() {
        let managers = [manager("a", false), manager("b", false), manager("c", true)];
        let text = diagnosis(&managers, "a:2377");
        assert!(text.contains("an election is under way"), "{text}");
        assert!(!text.contains("force-new-cluster"), "{text}");
    }

    #[test]
    fn who_takes_a_message_is_not_missing_any_more() {
        let missing = UnreachableMembers::default();
        missing.failed(1);
        let since = missing.since(1).unwrap();
        missing.failed(1);
        assert_eq!(missing.since(1), Some(since));
        missing.reached(1);
        assert_eq!(missing.since(1), None);
    }
}
