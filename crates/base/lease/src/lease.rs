//! The lease of a volume, as managers store it.

use serde::{Deserialize, Serialize};

/// Which node may write to a volume, and to which it may fail over. Nodes are named by their ids.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// Grows with each change.
    #[serde(rename = "number")]
    pub epoch: u64,
    #[serde(rename = "holder")]
    pub primary: String,
    /// The node to which the volume may fail over when the primary stops answering.
    #[serde(rename = "lender")]
    pub standby: Option<String>,
    /// The primary was set by a failover: the previous one may not know that yet.
    pub is_taken: bool,
}

/// How a node wants the lease changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// The primary wants no failover to be possible, or the standby resigns.
    #[serde(rename = "Alone")]
    ClearStandby,
    /// The primary names a standby. Only if the lease still has this epoch.
    #[serde(rename = "LendBy")]
    SetStandby {
        #[serde(rename = "number")]
        epoch: u64,
        #[serde(rename = "lender")]
        standby: String,
    },
    /// The primary has stopped writing, and gives the volume to another node.
    #[serde(rename = "PassOn")]
    HandOver {
        #[serde(rename = "number")]
        epoch: u64,
        to: String,
    },
    /// The standby becomes the primary.
    #[serde(rename = "TakeOver")]
    FailOver {
        #[serde(rename = "number")]
        epoch: u64,
    },
}

impl Lease {
    /// The first lease of a volume.
    #[must_use]
    pub fn first(primary: &str) -> Self {
        Self {
            epoch: 1,
            primary: primary.to_owned(),
            standby: None,
            is_taken: false,
        }
    }

    /// The lease after a node's request. None if the node may not ask for that, or comes too late.
    ///
    /// [`Request::ClearStandby`] needs no epoch, because it takes nothing from the primary and gives no node anything.
    /// It increments the epoch also where nothing else changes, which invalidates requests in flight.
    #[must_use]
    pub fn after(&self, node: &str, request: &Request) -> Option<Self> {
        let is_primary = self.primary == node;
        let changed = |primary: &str, standby: Option<&String>, is_taken| {
            Some(Self {
                epoch: self.epoch + 1,
                primary: primary.to_owned(),
                standby: standby.cloned(),
                is_taken,
            })
        };
        match request {
            Request::ClearStandby if is_primary || self.standby.as_deref() == Some(node) => {
                changed(&self.primary, None, self.is_taken)
            }
            Request::SetStandby { epoch, standby }
                if is_primary && *epoch == self.epoch && standby != node =>
            {
                changed(node, Some(standby), self.is_taken)
            }
            Request::HandOver { epoch, to } if is_primary && *epoch == self.epoch => {
                changed(to, None, false)
            }
            Request::FailOver { epoch }
                if *epoch == self.epoch && self.standby.as_deref() == Some(node) =>
            {
                changed(node, None, true)
            }
            _ => None,
        }
    }

    /// The lease after a user has forced a failover to an old replica, because the primary is permanently lost.
    #[must_use]
    pub fn given_up(&self, to: &str) -> Self {
        Self {
            epoch: self.epoch + 1,
            primary: to.to_owned(),
            standby: None,
            is_taken: true,
        }
    }
}
