//! The terms of a loan, as managers keep them.

use serde::{Deserialize, Serialize};

/// Who may write to a volume, and who may take over. Nodes are called by their ids.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// Grows with each change.
    #[serde(rename = "number")]
    pub epoch: u64,
    #[serde(rename = "holder")]
    pub primary: String,
    /// The node that may take over when the holder is silent.
    #[serde(rename = "lender")]
    pub standby: Option<String>,
    /// The holder has taken over: the one before it may not know that yet.
    pub is_taken: bool,
}

/// How a node wants the terms changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// The holder wants nobody to be able to take over, or the lender gives up its right.
    #[serde(rename = "Alone")]
    ClearStandby,
    /// The holder lets a node take over. Only if the terms still have this number.
    #[serde(rename = "LendBy")]
    SetStandby {
        #[serde(rename = "number")]
        epoch: u64,
        #[serde(rename = "lender")]
        standby: String,
    },
    /// The holder has stopped writing, and gives the volume to another node.
    #[serde(rename = "PassOn")]
    HandOver {
        #[serde(rename = "number")]
        epoch: u64,
        to: String,
    },
    /// The lender takes over.
    #[serde(rename = "TakeOver")]
    FailOver {
        #[serde(rename = "number")]
        epoch: u64,
    },
}

impl Lease {
    /// The first terms of a volume.
    #[must_use]
    pub fn first(primary: &str) -> Self {
        Self {
            epoch: 1,
            primary: primary.to_owned(),
            standby: None,
            is_taken: false,
        }
    }

    /// The terms after a node's request. None if the node may not ask for that, or comes too late.
    ///
    /// [`Request::ClearStandby`] needs no number, because it takes nothing from the holder and gives nobody anything. It changes
    /// the number also where nothing else changes: requests that are still on their way come too late then.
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

    /// The terms after a person has given the volume to a node with an old copy, because the holder is lost for good.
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
