//! Services whose tasks the orchestrator neither creates, replaces nor stops, until the service is removed.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use skep_store::records::{Json, Record};
use skep_store::{Event, Tx, TxError, View};

const PREFIX: &str = "hold/";

/// Why a service is on hold, such as a scheduled job between its runs. It is stored while there is a reason.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Hold {
    reasons: BTreeSet<String>,
}

impl Record for Hold {
    const KIND: &str = "skep.hold";
    type Encoding = Json;
}

impl Hold {
    #[must_use]
    pub fn is_on(view: &View, service: &str) -> bool {
        Self::exists(view, &format!("{PREFIX}{service}"))
    }

    /// Adds or removes one reason.
    pub fn set(tx: &mut Tx, service: &str, reason: &str, applies: bool) -> Result<(), TxError> {
        let name = format!("{PREFIX}{service}");
        let mut hold = Self::get(tx, &name)?.unwrap_or_default();
        hold.reasons.retain(|it| it != reason);
        hold.reasons.extend(applies.then(|| reason.to_owned()));
        match hold.reasons.is_empty() {
            true => Self::remove_named(tx, &name),
            false => hold.put_as(tx, &name),
        }
    }

    /// Removes all reasons, as the transaction that removes the service must.
    pub fn clear(tx: &mut Tx, service: &str) -> Result<(), TxError> {
        Self::remove_named(tx, &format!("{PREFIX}{service}"))
    }

    pub(super) fn service_in(event: &Event) -> Option<&str> {
        Self::name_in(event)?.strip_prefix(PREFIX)
    }
}
