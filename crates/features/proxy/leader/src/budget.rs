//! Limits on ACME orders that hold whatever else goes wrong. An order needs a [`Permit`], and gets one only after it is
//! counted in the store. Neither a new leader nor a change of settings resets the count.

use instant_acme::LetsEncrypt;
use serde::{Deserialize, Serialize};
use skep_store::records::{Json, Record};
use skep_store::{Store, Tx, TxError};

use super::stored;

pub(super) const NAME: &str = "acme order budget";

const HOUR: i64 = 60 * 60;
/// For one set of names at one CA. Let's Encrypt allows five failures an hour.
const PER_SET: Limit = Limit {
    orders: 5,
    seconds: HOUR,
};
/// For the whole swarm. Let's Encrypt allows 300.
const TOTAL: Limit = Limit {
    orders: 250,
    seconds: 3 * HOUR,
};
/// Certificates of Let's Encrypt for one set of names. It allows five, so one is left when the fault is fixed. Other
/// CAs may issue certificates that have to be renewed every day.
const DUPLICATES: Limit = Limit {
    orders: 4,
    seconds: 7 * 24 * HOUR,
};

struct Limit {
    orders: usize,
    seconds: i64,
}

/// The orders that still count for a limit.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Budget {
    orders: Vec<Order>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Order {
    /// Of the CA and the set of names.
    key: String,
    /// In seconds since 1970.
    at: i64,
    /// It went to Let's Encrypt, and is not known to have failed.
    is_duplicate: bool,
}

/// One order that has been counted.
#[derive(Debug)]
pub(super) struct Permit(Order);

#[derive(Debug)]
pub(super) enum Refusal {
    /// Until this time, in seconds since 1970.
    Exhausted(i64),
    /// The budget cannot be read or written.
    Store(String),
}

impl Limit {
    /// The time at which the limit allows one more order.
    fn free_at<'a>(&self, orders: impl Iterator<Item = &'a Order>) -> Option<i64> {
        let mut times: Vec<i64> = orders.map(|order| order.at).collect();
        times.sort_unstable();
        let oldest = times.iter().rev().nth(self.orders - 1)?;
        Some(oldest.saturating_add(self.seconds))
    }
}

impl Order {
    fn new(directory: &str, names: &[String], now: i64) -> Self {
        Self {
            key: stored::key(&[names, &[directory.to_owned()]].concat()),
            at: now,
            is_duplicate: directory == LetsEncrypt::Production.url(),
        }
    }
}

impl Record for Budget {
    const KIND: &str = "skep.acme-budget";
    type Encoding = Json;

    fn new_id(_: &str) -> String {
        skep_objects::ids::new_id()
    }
}

impl Budget {
    /// One transaction, because orders run at the same time.
    async fn change<T: Send>(
        store: &Store,
        change: impl FnOnce(&mut Self) -> T + Send,
    ) -> Result<T, String> {
        let write = |tx: &mut Tx| -> Result<T, TxError> {
            let mut budget = Self::get(tx, NAME)?.unwrap_or_default();
            let result = change(&mut budget);
            budget.put_as(tx, NAME).map(|()| result)
        };
        store.update(write).await.map_err(|error| error.to_string())
    }

    /// Counts an order, or returns when it will be allowed.
    fn spend(&mut self, order: &Order) -> Result<(), i64> {
        let same = || self.orders.iter().filter(|it| it.key == order.key);
        let free_at = [
            PER_SET.free_at(same()),
            DUPLICATES.free_at(same().filter(|it| it.is_duplicate)),
            TOTAL.free_at(self.orders.iter()),
        ];
        if let Some(at) = free_at
            .into_iter()
            .flatten()
            .max()
            .filter(|at| *at > order.at)
        {
            return Err(at);
        }
        self.orders.retain(|it| {
            let limit = if it.is_duplicate { DUPLICATES } else { TOTAL };
            it.at.saturating_add(limit.seconds) > order.at
        });
        self.orders.push(order.clone());
        Ok(())
    }
}

impl Permit {
    pub async fn reserve(
        store: &Store,
        directory: &str,
        names: &[String],
        now: i64,
    ) -> Result<Self, Refusal> {
        let order = Order::new(directory, names, now);
        let spent = Budget::change(store, |it| it.spend(&order)).await;
        spent.map_err(Refusal::Store)?.map_err(Refusal::Exhausted)?;
        Ok(Self(order))
    }

    /// Records that the CA has issued nothing. The order still counts for the other limits.
    pub async fn not_issued(self, store: &Store) {
        if !self.0.is_duplicate {
            return;
        }
        let saved = Budget::change(store, |budget| {
            if let Some(order) = budget.orders.iter_mut().find(|it| **it == self.0) {
                order.is_duplicate = false;
            }
        });
        if let Err(error) = saved.await {
            tracing::warn!(error, "a failed ACME order counts as an issued certificate");
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn no_sequence_of_orders_exceeds_a_limit() {
        for (seed, sets, pause) in [(1, 1, 600), (2, 3, 2_000), (3, 400, 20)] {
            let mut random = rand::rngs::StdRng::seed_from_u64(seed);
            let (mut budget, mut placed, mut now) = (Budget::default(), Vec::new(), 0);
            for _ in 0..2_000 {
                now += random.random_range(0..pause);
                let order = Order {
                    key: random.random_range(0..sets).to_string(),
                    at: now,
                    is_duplicate: random.random_bool(0.1),
                };
                let within = |limit: Limit, counts: &dyn Fn(&Order) -> bool| {
                    let recent = placed
                        .iter()
                        .filter(|it: &&Order| it.at + limit.seconds > now);
                    recent.filter(|it| counts(it)).count() < limit.orders
                };
                let fits = within(TOTAL, &|_| true)
                    && within(PER_SET, &|it| it.key == order.key)
                    && within(DUPLICATES, &|it| it.key == order.key && it.is_duplicate);
                assert_eq!(budget.spend(&order).is_ok(), fits, "seed {seed} at {now}");
                placed.extend(fits.then_some(order));
            }
            assert!((5..2_000).contains(&placed.len()), "seed {seed}");
        }
    }

    #[tokio::test]
    async fn only_issued_certificates_count_for_the_weekly_limit() {
        let (store, names) = (Store::in_memory(), ["a.example.com".to_owned()]);
        let reserve =
            |hour| Permit::reserve(&store, LetsEncrypt::Production.url(), &names, hour * HOUR);
        for hour in 0..10 {
            reserve(hour).await.unwrap().not_issued(&store).await;
        }
        for hour in 10..14 {
            reserve(hour).await.unwrap();
        }
        let until = 10 * HOUR + DUPLICATES.seconds;
        assert!(matches!(reserve(20).await, Err(Refusal::Exhausted(at)) if at == until));
        assert!(reserve(until / HOUR).await.is_ok());
    }
}
