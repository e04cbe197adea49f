//! The terms of a loan, as managers keep them.

use serde::{Deserialize, Serialize};

/// Who may write to a volume, and who may take over. Nodes are called by their ids.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Terms {
    /// Grows with each change.
    pub number: u64,
    pub holder: String,
    /// The node that may take over when the holder is silent.
    pub lender: Option<String>,
    /// The holder has taken over: the one before it may not know that yet.
    pub is_taken: bool,
}

/// How a node wants the terms changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// The holder wants nobody to be able to take over, or the lender gives up its right.
    Alone,
    /// The holder lets a node take over. Only if the terms still have this number.
    LendBy { number: u64, lender: String },
    /// The holder has stopped writing, and gives the volume to another node.
    PassOn { number: u64, to: String },
    /// The lender takes over.
    TakeOver { number: u64 },
}

impl Terms {
    /// The first terms of a volume.
    #[must_use]
    pub fn first(holder: &str) -> Self {
        Self {
            number: 1,
            holder: holder.to_owned(),
            lender: None,
            is_taken: false,
        }
    }

    /// The terms after a node's request. None if the node may not ask for that, or comes too late.
    ///
    /// [`Request::Alone`] needs no number, because it takes nothing from the holder and gives nobody anything. It changes
    /// the number also where nothing else changes: requests that are still on their way come too late then.
    #[must_use]
    pub fn after(&self, node: &str, request: &Request) -> Option<Self> {
        let is_holder = self.holder == node;
        let changed = |holder: &str, lender: Option<&String>, is_taken| {
            Some(Self {
                number: self.number + 1,
                holder: holder.to_owned(),
                lender: lender.cloned(),
                is_taken,
            })
        };
        match request {
            Request::Alone if is_holder || self.lender.as_deref() == Some(node) => {
                changed(&self.holder, None, self.is_taken)
            }
            Request::LendBy { number, lender }
                if is_holder && *number == self.number && lender != node =>
            {
                changed(node, Some(lender), self.is_taken)
            }
            Request::PassOn { number, to } if is_holder && *number == self.number => {
                changed(to, None, false)
            }
            Request::TakeOver { number }
                if *number == self.number && self.lender.as_deref() == Some(node) =>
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
            number: self.number + 1,
            holder: to.to_owned(),
            lender: None,
            is_taken: true,
        }
    }
}
