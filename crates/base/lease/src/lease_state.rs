//! One node's state for the lease of one volume: as its primary, as its standby, or as neither.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{
    Flushing, LEASE_DURATION, LEASE_GRACE, Lease, RENEW_INTERVAL, Request, STANDBY_TIMEOUT,
};

/// What a node keeps across restarts. It is on disk before the messages that came with it are sent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saved {
    /// The newest lease that the node knows.
    #[serde(rename = "terms")]
    pub lease: Option<Lease>,
    /// A change that the node has requested as the primary, and that may have been committed.
    pub offer: Option<Offer>,
    /// The volume has failed over to this node, and the grants that it gave have expired.
    pub has_entered: bool,
}

/// Another node may have become the standby, or the primary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// The offer can only be accepted in this epoch. A lease with a higher one shows whether it was.
    #[serde(rename = "number")]
    pub epoch: u64,
    pub to: String,
    /// The volume was handed over. Otherwise the other node was to become the standby.
    pub is_whole: bool,
}

/// Whether a node may write to the volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Writing {
    /// Without a deadline.
    Allowed,
    /// Until this time, by this node's clock.
    Until(Duration),
    Forbidden,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    /// To another node: request a grant, which rules out a failover while it lasts. [`LeaseState::grant`] there,
    /// [`LeaseState::granted`] here.
    Ask { to: String, epoch: u64 },
    /// To the managers.
    Change(Request),
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Grant {
    by: String,
    epoch: u64,
    asked: Duration,
}

/// A node's lease state. Times are from one monotonic clock that never stops, with any origin.
#[derive(Debug, Clone)]
pub struct LeaseState {
    node: String,
    saved: Saved,
    /// This node knows of no grants before this time: it may have given one just before.
    begun: Duration,
    /// The last grant that this node got.
    grant: Option<Grant>,
    /// When this node last gave a grant.
    gave: Option<Duration>,
    /// This node gives no more grants up to this epoch: it has requested a failover.
    closed: u64,
    last_ask: Option<Duration>,
}

impl LeaseState {
    /// The state of a node that starts, with what it had saved.
    #[must_use]
    pub fn new(node: &str, saved: Saved, now: Duration) -> Self {
        Self {
            node: node.to_owned(),
            saved,
            begun: now,
            grant: None,
            gave: None,
            closed: 0,
            last_ask: None,
        }
    }

    #[must_use]
    pub fn saved(&self) -> &Saved {
        &self.saved
    }

    #[must_use]
    pub fn lease(&self) -> Option<&Lease> {
        self.saved.lease.as_ref()
    }

    #[must_use]
    pub fn is_primary(&self) -> bool {
        self.lease().is_some_and(|lease| lease.primary == self.node)
    }

    /// Records a lease. An older one changes nothing.
    pub fn learn(&mut self, lease: &Lease) {
        if self.lease().is_none_or(|known| known.epoch < lease.epoch) {
            self.saved.lease = Some(lease.clone());
            self.saved.has_entered &= lease.primary == self.node;
        }
    }

    /// The pending offer, which cannot be withdrawn yet.
    fn offer(&self) -> Option<&Offer> {
        let known = self.lease().map_or(0, |lease| lease.epoch);
        self.saved
            .offer
            .as_ref()
            .filter(|offer| offer.epoch >= known)
    }

    /// The standby, as far as this node can tell.
    fn standby(&self) -> Option<(&str, u64)> {
        if let Some(offer) = self.offer() {
            return Some((&offer.to, offer.epoch + 1));
        }
        let lease = self.lease()?;
        Some((lease.standby.as_deref()?, lease.epoch))
    }

    /// Whether this node may write.
    #[must_use]
    pub fn writing(&self, now: Duration) -> Writing {
        let Some(lease) = self.lease().filter(|_| self.is_primary()) else {
            return Writing::Forbidden;
        };
        if self.offer().is_some_and(|offer| offer.is_whole) {
            return Writing::Forbidden;
        }
        // The previous primary may still rely on a grant of this node.
        if lease.is_taken && !self.saved.has_entered && !self.have_grants_expired(now) {
            return Writing::Forbidden;
        }
        let Some((standby, epoch)) = self.standby() else {
            return Writing::Allowed;
        };
        let grant = self.grant.as_ref();
        let grant = grant.filter(|it| it.by == standby && it.epoch == epoch);
        match grant.map(|grant| grant.asked + LEASE_DURATION) {
            Some(until) if now < until => Writing::Until(until),
            _ => Writing::Forbidden,
        }
    }

    /// What the flushes of a synchronous volume wait for. `candidate` is a replica that has caught up, and is to become the
    /// standby. A strict volume never flushes alone.
    #[must_use]
    pub fn flushing(&self, candidate: Option<&str>, is_strict: bool) -> Flushing {
        match self.standby().map(|it| it.0).or(candidate) {
            _ if !self.is_primary() => Flushing::Blocked,
            Some(node) => Flushing::With(node.to_owned()),
            None if is_strict => Flushing::Blocked,
            None => Flushing::Alone,
        }
    }

    /// Whether no node relies on a grant of this node any more.
    fn have_grants_expired(&self, now: Duration) -> bool {
        now >= self.gave.unwrap_or(self.begun).max(self.begun) + LEASE_GRACE
    }

    /// Another node asks for a grant. Returns whether it is given.
    pub fn grant(&mut self, primary: &str, epoch: u64, now: Duration) -> bool {
        let fits = self.lease().is_none_or(|lease| {
            // The lease that the primary is about to request is one epoch ahead of the one known here.
            lease.epoch < epoch
                || lease.epoch == epoch
                    && lease.primary == primary
                    && lease.standby.as_deref() == Some(&self.node)
        });
        let gives = fits && epoch > self.closed;
        if gives {
            self.gave = Some(now);
            self.saved.has_entered = false;
        }
        gives
    }

    /// Another node has given the grant that this one requested at the time `asked`.
    pub fn granted(&mut self, by: &str, epoch: u64, asked: Duration) {
        let is_newer = self
            .grant
            .as_ref()
            .is_none_or(|known| (known.epoch, known.asked) < (epoch, asked));
        if is_newer {
            self.grant = Some(Grant {
                by: by.to_owned(),
                epoch,
                asked,
            });
        }
    }

    /// Gives the volume to another node. This one must have stopped writing, and does not begin again before it hears
    /// that the other one did not get it.
    pub fn hand_over(&mut self, to: &str) -> Option<Message> {
        let epoch = self.lease().filter(|_| self.is_primary())?.epoch;
        self.saved.offer = Some(Offer {
            epoch,
            to: to.to_owned(),
            is_whole: true,
        });
        Some(Message::Change(Request::HandOver {
            epoch,
            to: to.to_owned(),
        }))
    }

    /// Withdraws a handover, because the other node does not start. It is too late if that is the primary already.
    #[must_use]
    pub fn take_back(&self) -> Message {
        Message::Change(Request::ClearStandby)
    }

    /// Returns the messages that are due. To be called several times a second. `replica` is a node whose replica is
    /// fresh enough for a failover; `can_fail_over` says that of this node's own replica.
    pub fn tick(
        &mut self,
        replica: Option<&str>,
        can_fail_over: bool,
        now: Duration,
    ) -> Vec<Message> {
        let Some(lease) = self.lease().cloned() else {
            return Vec::new();
        };
        if lease.primary != self.node {
            return self.tick_as_standby(&lease, can_fail_over, now);
        }
        self.saved.has_entered |= lease.is_taken && self.have_grants_expired(now);
        if self
            .last_ask
            .is_some_and(|last| now < last + RENEW_INTERVAL)
        {
            return Vec::new();
        }
        self.last_ask = Some(now);
        let offer = self.offer().cloned();
        if let Some(offer) = offer.as_ref().filter(|offer| offer.is_whole) {
            // Until the managers have received it.
            return vec![Message::Change(Request::HandOver {
                epoch: offer.epoch,
                to: offer.to.clone(),
            })];
        }
        let standby = self.standby();
        let Some((standby, epoch)) = standby.map(|(standby, epoch)| (standby.to_owned(), epoch))
        else {
            return self.find_standby(&lease, replica, now);
        };
        let mut messages = vec![Message::Ask {
            to: standby.clone(),
            epoch,
        }];
        let heard = self.grant.as_ref();
        let heard = heard.filter(|it| it.by == standby && it.epoch == epoch);
        let last = heard.map_or(self.begun, |grant| grant.asked);
        if now >= last + STANDBY_TIMEOUT || replica != Some(&standby) {
            messages.push(Message::Change(Request::ClearStandby));
        } else if let Some(offer) = offer.filter(|_| heard.is_some()) {
            // Never without a grant: the watchdog would have no deadline.
            messages.push(Message::Change(Request::SetStandby {
                epoch: offer.epoch,
                standby,
            }));
        }
        messages
    }

    /// Makes a node with a replica the standby. It gives a grant first, so that writing never has to stop.
    fn find_standby(
        &mut self,
        lease: &Lease,
        replica: Option<&str>,
        now: Duration,
    ) -> Vec<Message> {
        let Some(replica) = replica.filter(|replica| *replica != self.node) else {
            return Vec::new();
        };
        let epoch = lease.epoch + 1;
        let mut messages = vec![Message::Ask {
            to: replica.to_owned(),
            epoch,
        }];
        let grant = self.grant.as_ref();
        let grant = grant.filter(|it| it.by == replica && it.epoch == epoch);
        if grant.is_some_and(|grant| now < grant.asked + STANDBY_TIMEOUT) {
            self.saved.offer = Some(Offer {
                epoch: lease.epoch,
                to: replica.to_owned(),
                is_whole: false,
            });
            messages.push(Message::Change(Request::SetStandby {
                epoch: lease.epoch,
                standby: replica.to_owned(),
            }));
        }
        messages
    }

    fn tick_as_standby(
        &mut self,
        lease: &Lease,
        can_fail_over: bool,
        now: Duration,
    ) -> Vec<Message> {
        let is_standby = lease.standby.as_deref() == Some(&self.node);
        if !is_standby || !can_fail_over || !self.have_grants_expired(now) {
            return Vec::new();
        }
        if self
            .last_ask
            .is_some_and(|last| now < last + RENEW_INTERVAL)
        {
            return Vec::new();
        }
        self.last_ask = Some(now);
        self.closed = lease.epoch;
        vec![Message::Change(Request::FailOver { epoch: lease.epoch })]
    }
}
