//! Orders of certificates that failed, and when they are tried again. They are in the store, so that the next leader
//! does not start over: CAs count failures.

use serde::{Deserialize, Serialize};
use skep_store::records::{Json, Record};
use skep_store::{Store, View};

use super::order_error::OrderError;
use super::stored;

/// The delay before the first retry. It doubles with each further failure.
const FIRST_PAUSE_SECONDS: i64 = 60;
const LONGEST_PAUSE_SECONDS: i64 = 6 * 60 * 60;
/// The minimum delay after a CA's rate limit was hit.
const LIMITED_PAUSE_SECONDS: i64 = 60 * 60;
/// The longest of Let's Encrypt's limits lasts a week.
const MAX_RETRY_AFTER_SECONDS: i64 = 7 * 24 * 60 * 60;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Attempt {
    pub names: Vec<String>,
    /// Empty after a success: a CA may issue a certificate that is already due for renewal.
    pub cause: String,
    pub failures: u32,
    /// In seconds since 1970.
    pub next_try: i64,
    /// The fingerprint of the settings that it had. A change ends the delay.
    #[serde(default)]
    pub settings: String,
    /// The directory of the CA that has asked for the delay. Only a change of CA ends that.
    #[serde(default)]
    pub limited_by: String,
}

impl Record for Attempt {
    const KIND: &str = "skep.certificate-order";
    type Encoding = Json;

    fn new_id(_: &str) -> String {
        skep_objects::ids::new_id()
    }
}

impl Attempt {
    /// What follows an order that has just ended.
    pub fn after(
        before: Option<&Self>,
        names: &[String],
        cause: Option<OrderError>,
        now: i64,
    ) -> Self {
        let failures = match &cause {
            Some(_) => before.map_or(0, |before| before.failures) + 1,
            None => 0,
        };
        let doubled = FIRST_PAUSE_SECONDS << failures.saturating_sub(1).min(16);
        let is_limited = cause.as_ref().is_some_and(|cause| cause.is_rate_limited);
        let least = if is_limited { LIMITED_PAUSE_SECONDS } else { 0 };
        Self {
            names: names.to_vec(),
            cause: cause.unwrap_or_default().message,
            failures,
            next_try: now + doubled.min(LONGEST_PAUSE_SECONDS).max(least),
            ..Self::default()
        }
    }

    /// What follows an order that was not placed. The reason why the last one failed says more than `cause`.
    pub fn postponed(before: Option<&Self>, names: &[String], cause: String, until: i64) -> Self {
        let failed = before.filter(|before| !before.cause.is_empty());
        Self {
            names: names.to_vec(),
            cause: failed.map_or(cause, |failed| failed.cause.clone()),
            failures: failed.map_or(0, |failed| failed.failures),
            next_try: until,
            ..Self::default()
        }
    }

    /// Applies the CA's `Retry-After` or rate limit to an order that has failed.
    pub fn obey(&mut self, directory: &str, retry_at: Option<i64>, now: i64) {
        directory.clone_into(&mut self.limited_by);
        self.next_try = retry_at.map_or(self.next_try, |at| {
            at.clamp(now + FIRST_PAUSE_SECONDS, now + MAX_RETRY_AFTER_SECONDS)
        });
    }

    /// Whether its delay and its count of failures apply to an order with these settings.
    pub fn applies_to(&self, settings: &str, directory: Option<&str>) -> bool {
        ["", settings].contains(&self.settings.as_str())
            || Some(self.limited_by.as_str()) == directory
    }

    /// The message for users.
    pub fn explain(&self) -> String {
        format!(
            "no new certificate for {}: {}; next try at {}",
            self.names.join(", "),
            self.cause,
            stored::format_time(self.next_try)
        )
    }
}

/// How the last order of each certificate ended.
pub(super) fn all(view: &View) -> Vec<Attempt> {
    Attempt::all(view).flatten().collect()
}

/// Stores how an order ended, in the place of the last one for the same set of names.
pub(super) async fn keep(store: &Store, attempt: &Attempt) -> Result<(), String> {
    let known = Attempt::with_prefix(&store.view(), "")
        .flatten()
        .find(|(_, known)| stored::is_same_set(&known.names, &attempt.names));
    let name = known.map_or_else(
        || format!("order {}", stored::key(&attempt.names)),
        |it| it.0,
    );
    stored::put(store, &name, attempt.clone()).await
}

/// Forgets those that no longer matter.
pub(super) async fn forget(
    store: &Store,
    matters: impl Fn(&Attempt) -> bool,
) -> Result<(), String> {
    let stale: Vec<String> = Attempt::with_prefix(&store.view(), "")
        .flatten()
        .filter(|(_, attempt)| !matters(attempt))
        .map(|(name, _)| name)
        .collect();
    stored::remove::<Attempt>(store, &stale).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_order_that_failed_is_no_obstacle_to_the_certificate() {
        let store = Store::in_memory();
        let names = ["a.example.com".to_owned()];
        let failed = Attempt::after(None, &names, Some("refused".into()), 1_000);
        keep(&store, &failed).await.unwrap();
        let certificate = skep_objects::skep_v1::FrontCertificate {
            names: names.to_vec(),
            ..Default::default()
        };
        stored::keep(&store, certificate).await.unwrap();
        keep(&store, &Attempt::after(Some(&failed), &names, None, 1_010))
            .await
            .unwrap();
        assert_eq!(all(&store.view()).len(), 1);
        assert_eq!(stored::named(&store.view()).len(), 1);
    }

    #[test]
    fn pauses_grow_with_failures_and_where_an_authority_asks_for_it() {
        let names = ["a.example.com".to_owned()];
        let failed = |before: Option<&Attempt>, cause: &str| {
            Attempt::after(before, &names, Some(cause.into()), 1_000)
        };
        let first = failed(None, "refused");
        let second = failed(Some(&first), "refused");
        assert_eq!([first.next_try, second.next_try], [1_060, 1_120]);
        let limit = OrderError {
            is_rate_limited: true,
            ..OrderError::from("too many")
        };
        let limited = Attempt::after(Some(&second), &names, Some(limit), 1_000);
        assert_eq!(limited.next_try, 4_600);
        let late = Attempt {
            failures: 40,
            ..limited
        };
        assert_eq!(failed(Some(&late), "refused").next_try, 1_000 + 21_600);
        let done = Attempt::after(Some(&late), &names, None, 1_000);
        assert_eq!((done.failures, done.next_try), (0, 1_060));
        let said = second.explain();
        assert_eq!(
            said,
            "no new certificate for a.example.com: refused; next try at 1970-01-01T00:18:40Z"
        );
    }
}
