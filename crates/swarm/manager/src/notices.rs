//! Messages for the alert channels that are no problems, such as the result of a release.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use skep_objects::ids::new_id;
use skep_store::records::{Json, NamedRecord, Record};
use skep_store::{Tx, TxError, View};

/// The oldest are dropped, for example while no channel works.
const MAX_NOTICES: usize = 20;
/// A channel that is set up or works again later does not get them.
const LIFETIME_SECONDS: i64 = 3600;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Notice {
    id: String,
    /// Orders them.
    number: u64,
    /// In seconds since 1970.
    created: i64,
    pub text: String,
    /// The channels that have delivered it, so that a new leader does not repeat it.
    pub sent_to: BTreeSet<String>,
}

impl Record for Notice {
    const KIND: &str = "skep.notice";
    type Encoding = Json;
}

impl NamedRecord for Notice {
    fn name(&self) -> String {
        format!("notice/{}", self.id)
    }
}

impl Notice {
    pub fn add(tx: &mut Tx, text: String) -> Result<(), TxError> {
        let earlier = Self::sorted(tx);
        for dropped in earlier.iter().rev().skip(MAX_NOTICES - 1) {
            dropped.remove(tx)?;
        }
        let notice = Self {
            id: new_id(),
            number: earlier.last().map_or(0, |last| last.number + 1),
            created: tx.now().seconds,
            text,
            sent_to: BTreeSet::new(),
        };
        notice.put(tx)
    }

    /// The oldest first.
    #[must_use]
    pub fn due(view: &View, channel: &str, now: i64) -> Vec<Self> {
        let mut all = Self::sorted(view);
        all.retain(|notice| {
            now < notice.created + LIFETIME_SECONDS && !notice.sent_to.contains(channel)
        });
        all
    }

    pub fn note_sent(&self, tx: &mut Tx, channel: &str) -> Result<(), TxError> {
        // Another channel may have delivered it meanwhile.
        let Some(mut stored) = Self::get(tx, &self.name())? else {
            return Ok(());
        };
        stored.sent_to.insert(channel.to_owned());
        stored.put(tx)
    }

    fn sorted(view: &View) -> Vec<Self> {
        let mut all = Vec::from_iter(Self::all(view).flatten());
        all.sort_by_key(|notice| notice.number);
        all
    }
}
