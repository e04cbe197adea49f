//! The stored lists, each with the newest entry first.

use serde::{Deserialize, Serialize};
use skep_objects::history::{Failure, NodeEvent};
use skep_store::records::{Json, Record};
use skep_store::{Tx, TxError, View};

const MAX_FAILURES: usize = 10;
/// Failures with one cause are one entry while they are this close, so that a crash loop keeps what started it.
const REPEAT_SECONDS: i64 = 10 * 60;
const MAX_NODE_EVENTS: usize = 200;
const NODE_EVENTS: &str = "history/nodes";

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Failures(pub Vec<Failure>);

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct NodeEvents(pub Vec<NodeEvent>);

impl Record for Failures {
    const KIND: &str = "skep.failures";
    type Encoding = Json;
}

impl Record for NodeEvents {
    const KIND: &str = "skep.node-events";
    type Encoding = Json;
}

impl Failures {
    pub fn name(service: &str) -> String {
        format!("failures/{service}")
    }

    pub fn load(view: &View, service: &str) -> Result<Self, TxError> {
        Ok(Self::get(view, &Self::name(service))?.unwrap_or_default())
    }

    /// Does nothing if the service was removed.
    pub fn edit(tx: &mut Tx, service: &str, change: impl FnOnce(&mut Self)) -> Result<(), TxError> {
        if tx.service(service).is_none_or(|it| it.pending_delete) {
            return Ok(());
        }
        let mut failures = Self::load(tx, service)?;
        change(&mut failures);
        failures.put_as(tx, &Self::name(service))
    }

    /// Returns whether it has become an entry of its own.
    pub fn add(&mut self, new: Failure) -> bool {
        let is_repeated =
            |it: &&mut Failure| it.cause == new.cause && new.last - it.last <= REPEAT_SECONDS;
        if let Some(known) = self.0.iter_mut().find(is_repeated) {
            (known.last, known.count) = (new.last, known.count + new.count);
            return false;
        }
        self.0.insert(0, new);
        self.0.truncate(MAX_FAILURES);
        true
    }
}

impl NodeEvents {
    pub fn load(view: &View) -> Result<Self, TxError> {
        Ok(Self::get(view, NODE_EVENTS)?.unwrap_or_default())
    }

    /// `new` has the oldest first.
    pub fn add(tx: &mut Tx, new: Vec<NodeEvent>) -> Result<(), TxError> {
        let all = new.into_iter().rev().chain(Self::load(tx)?.0);
        Self(all.take(MAX_NODE_EVENTS).collect()).put_as(tx, NODE_EVENTS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crash_loop_is_one_entry_and_the_list_is_bounded() {
        let failure = |cause: &str, last| Failure {
            cause: cause.into(),
            last,
            count: 1,
            ..Failure::default()
        };
        let mut failures = Failures::default();
        failures.add(failure("memory", 0));
        for time in 0..1000 {
            failures.add(failure("exit", time * 5));
        }
        assert_eq!(
            Vec::from_iter(failures.0.iter().map(|it| it.count)),
            [1000, 1]
        );
        for day in 1..100 {
            assert!(failures.add(failure("exit", day * 86_400)));
        }
        assert_eq!(failures.0.len(), MAX_FAILURES);
    }
}
