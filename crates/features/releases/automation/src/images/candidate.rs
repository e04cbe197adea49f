//! The new image that a service waits for, and the decision what to do with it.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use skep_store::records::{Json, Record};

/// It is stored, so that the waiting time survives a change of leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Candidate {
    /// With its tag and digest.
    pub image: String,
    /// In seconds since 1970.
    pub first_seen: i64,
    /// The release that has deployed it.
    pub release: Option<u64>,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Decision {
    /// The service has had this digest, and has another one now.
    HeldBack,
    /// For so many seconds.
    Wait(i64),
    Deploy,
}

impl Record for Candidate {
    const KIND: &str = "skep.image-candidate";
    type Encoding = Json;
}

impl Candidate {
    pub fn record_name(service_id: &str) -> String {
        format!("image-candidate/{service_id}")
    }

    /// The stored one if the registry still has that image, and else one whose wait begins now.
    pub fn of(stored: Option<Self>, image: &str, now: i64) -> Self {
        stored
            .filter(|stored| stored.image == image)
            .unwrap_or_else(|| Self {
                image: image.to_owned(),
                first_seen: now,
                release: None,
            })
    }

    /// `held_back` has the digests of the service's earlier releases and rollbacks.
    pub fn decide(&self, held_back: &[String], delay: Duration, now: i64) -> Decision {
        if self.release.is_some() || held_back.iter().any(|digest| self.image.ends_with(digest)) {
            return Decision::HeldBack;
        }
        let waited = now - self.first_seen;
        match i64::try_from(delay.as_secs())
            .unwrap_or(i64::MAX)
            .saturating_sub(waited.max(0))
        {
            ..=0 => Decision::Deploy,
            left => Decision::Wait(left),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_counts_from_the_first_sight_of_each_digest() {
        let delay = Duration::from_secs(100);
        let first = Candidate::of(None, "a:1@sha256:1", 1000);
        let again = Candidate::of(Some(first.clone()), "a:1@sha256:1", 1060);
        assert_eq!(again.decide(&[], delay, 1060), Decision::Wait(40));
        assert_eq!(again.decide(&[], delay, 1100), Decision::Deploy);
        assert_eq!(
            again.decide(&["sha256:1".to_owned()], delay, 1100),
            Decision::HeldBack
        );
        let newer = Candidate::of(Some(first), "a:1@sha256:2", 1090);
        assert_eq!(newer.decide(&[], delay, 1100), Decision::Wait(90));
    }
}
