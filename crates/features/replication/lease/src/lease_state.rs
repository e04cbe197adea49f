//! One node's part in the loan of one volume: as its holder, as its lender, or as neither.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{KEPT, PAUSE, PROMISE, Request, SILENCE, Terms};

/// What a node remembers over its end. It is on disk before the messages that came with it leave.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saved {
    /// The newest terms that the node has heard of.
    pub terms: Option<Terms>,
    /// What the node has asked the managers for as the holder, and may have got.
    pub offer: Option<Offer>,
    /// The node has taken over, and those who relied on its promises have ended.
    pub has_entered: bool,
}

/// Another node may have got the right to take over, or the volume itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// It can only have come about with terms of this number. Terms with a higher one prove that it has not, or say so.
    pub number: u64,
    pub to: String,
    /// The volume was given away. Otherwise the other node may take over.
    pub is_whole: bool,
}

/// Whether a node may write to the volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Writing {
    /// Until further notice.
    Allowed,
    /// Until this time, by this node's clock.
    Until(Duration),
    Forbidden,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    /// To another node: promise not to take over. [`Part::promise`] there, [`Part::promised`] here.
    Ask { to: String, number: u64 },
    /// To the managers.
    Change(Request),
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Promise {
    by: String,
    number: u64,
    asked: Duration,
}

/// The state of a node's part. Times are those of one clock that never stands still, from any beginning.
#[derive(Debug, Clone)]
pub struct Part {
    node: String,
    saved: Saved,
    /// What this node knows of promises begins here: it may have given one just before.
    begun: Duration,
    /// The last promise that this node got.
    promise: Option<Promise>,
    /// When this node last promised anything.
    gave: Option<Duration>,
    /// This node promises nothing for terms up to this number any more: it is taking over.
    closed: u64,
    last_ask: Option<Duration>,
}

impl Part {
    /// The part of a node that starts, with what it had saved.
    #[must_use]
    pub fn new(node: &str, saved: Saved, now: Duration) -> Self {
        Self {
            node: node.to_owned(),
            saved,
            begun: now,
            promise: None,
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
    pub fn terms(&self) -> Option<&Terms> {
        self.saved.terms.as_ref()
    }

    #[must_use]
    pub fn is_holder(&self) -> bool {
        self.terms().is_some_and(|terms| terms.holder == self.node)
    }

    /// Hears of terms. Old ones change nothing.
    pub fn learn(&mut self, terms: &Terms) {
        if self.terms().is_none_or(|known| known.number < terms.number) {
            self.saved.terms = Some(terms.clone());
            self.saved.has_entered &= terms.holder == self.node;
        }
    }

    /// What the node has offered and may not take back yet.
    fn offer(&self) -> Option<&Offer> {
        let known = self.terms().map_or(0, |terms| terms.number);
        self.saved
            .offer
            .as_ref()
            .filter(|offer| offer.number >= known)
    }

    /// The node that may take over, as far as this one can tell.
    fn lender(&self) -> Option<(&str, u64)> {
        if let Some(offer) = self.offer() {
            return Some((&offer.to, offer.number + 1));
        }
        let terms = self.terms()?;
        Some((terms.lender.as_deref()?, terms.number))
    }

    /// Whether this node may write.
    #[must_use]
    pub fn writing(&self, now: Duration) -> Writing {
        let Some(terms) = self.terms().filter(|_| self.is_holder()) else {
            return Writing::Forbidden;
        };
        if self.offer().is_some_and(|offer| offer.is_whole) {
            return Writing::Forbidden;
        }
        // The one before may rely on what this node has promised it.
        if terms.is_taken && !self.saved.has_entered && !self.has_kept_promises(now) {
            return Writing::Forbidden;
        }
        let Some((lender, number)) = self.lender() else {
            return Writing::Allowed;
        };
        let promise = self.promise.as_ref();
        let promise = promise.filter(|it| it.by == lender && it.number == number);
        match promise.map(|promise| promise.asked + PROMISE) {
            Some(until) if now < until => Writing::Until(until),
            _ => Writing::Forbidden,
        }
    }

    /// Whether nobody relies on a promise of this node any more.
    fn has_kept_promises(&self, now: Duration) -> bool {
        now >= self.gave.unwrap_or(self.begun).max(self.begun) + KEPT
    }

    /// Another node asks this one not to take over. True is a promise.
    pub fn promise(&mut self, holder: &str, number: u64, now: Duration) -> bool {
        let fits = self.terms().is_none_or(|terms| {
            // The terms that the holder is about to ask for are one ahead of those that are known here.
            terms.number < number
                || terms.number == number
                    && terms.holder == holder
                    && terms.lender.as_deref() == Some(&self.node)
        });
        let gives = fits && number > self.closed;
        if gives {
            self.gave = Some(now);
            self.saved.has_entered = false;
        }
        gives
    }

    /// Another node has promised what this one had asked for at the time `asked`.
    pub fn promised(&mut self, by: &str, number: u64, asked: Duration) {
        let is_newer = self
            .promise
            .as_ref()
            .is_none_or(|known| (known.number, known.asked) < (number, asked));
        if is_newer {
            self.promise = Some(Promise {
                by: by.to_owned(),
                number,
                asked,
            });
        }
    }

    /// Gives the volume to another node. This one must have stopped writing, and does not begin again before it hears
    /// that the other one did not get it.
    pub fn pass_on(&mut self, to: &str) -> Option<Message> {
        let number = self.terms().filter(|_| self.is_holder())?.number;
        self.saved.offer = Some(Offer {
            number,
            to: to.to_owned(),
            is_whole: true,
        });
        Some(Message::Change(Request::PassOn {
            number,
            to: to.to_owned(),
        }))
    }

    /// Wants the volume back that it has passed on, because the other node does not begin. It is too late if that has it.
    #[must_use]
    pub fn take_back(&self) -> Message {
        Message::Change(Request::Alone)
    }

    /// What is due. To be called several times a second. `copy` is a node whose copy is young enough for a takeover;
    /// `can_take` says that of this node's own copy.
    pub fn tick(&mut self, copy: Option<&str>, can_take: bool, now: Duration) -> Vec<Message> {
        let Some(terms) = self.terms().cloned() else {
            return Vec::new();
        };
        if terms.holder != self.node {
            return self.tick_as_lender(&terms, can_take, now);
        }
        self.saved.has_entered |= terms.is_taken && self.has_kept_promises(now);
        if self.last_ask.is_some_and(|last| now < last + PAUSE) {
            return Vec::new();
        }
        self.last_ask = Some(now);
        let offer = self.offer().cloned();
        if let Some(offer) = offer.as_ref().filter(|offer| offer.is_whole) {
            // Until the managers have heard of it.
            return vec![Message::Change(Request::PassOn {
                number: offer.number,
                to: offer.to.clone(),
            })];
        }
        let lender = self.lender();
        let Some((lender, number)) = lender.map(|(lender, number)| (lender.to_owned(), number))
        else {
            return self.find_lender(&terms, copy, now);
        };
        let mut messages = vec![Message::Ask {
            to: lender.clone(),
            number,
        }];
        let heard = self.promise.as_ref();
        let heard = heard.filter(|it| it.by == lender && it.number == number);
        let last = heard.map_or(self.begun, |promise| promise.asked);
        if now >= last + SILENCE || copy != Some(&lender) {
            messages.push(Message::Change(Request::Alone));
        } else if let Some(offer) = offer.filter(|_| heard.is_some()) {
            // Never without a promise: whatever ends writing in time would not know of a time.
            messages.push(Message::Change(Request::LendBy {
                number: offer.number,
                lender,
            }));
        }
        messages
    }

    /// Has a node with a copy become the lender: it promises first, so that writing never has to stop.
    fn find_lender(&mut self, terms: &Terms, copy: Option<&str>, now: Duration) -> Vec<Message> {
        let Some(copy) = copy.filter(|copy| *copy != self.node) else {
            return Vec::new();
        };
        let number = terms.number + 1;
        let mut messages = vec![Message::Ask {
            to: copy.to_owned(),
            number,
        }];
        let promise = self.promise.as_ref();
        let promise = promise.filter(|it| it.by == copy && it.number == number);
        if promise.is_some_and(|promise| now < promise.asked + SILENCE) {
            self.saved.offer = Some(Offer {
                number: terms.number,
                to: copy.to_owned(),
                is_whole: false,
            });
            messages.push(Message::Change(Request::LendBy {
                number: terms.number,
                lender: copy.to_owned(),
            }));
        }
        messages
    }

    fn tick_as_lender(&mut self, terms: &Terms, can_take: bool, now: Duration) -> Vec<Message> {
        let is_lender = terms.lender.as_deref() == Some(&self.node);
        if !is_lender || !can_take || !self.has_kept_promises(now) {
            return Vec::new();
        }
        if self.last_ask.is_some_and(|last| now < last + PAUSE) {
            return Vec::new();
        }
        self.last_ask = Some(now);
        self.closed = terms.number;
        vec![Message::Change(Request::TakeOver {
            number: terms.number,
        })]
    }
}
