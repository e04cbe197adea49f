//! Checks registries for newer images than services run. Lookups happen only while the dashboard is open, one at a
//! time, a few times a day for each image, and after each deployment of it.

use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};

use http::Method;
use parking_lot::Mutex;
use serde_json::Value;
use skep_client::Client;

use crate::registry_auth::{self, AUTH};
use crate::stack::CallerConfig;

/// How long a digest is cached.
const DIGEST_LIFETIME: Duration = Duration::from_secs(6 * 3600);
/// The delay before a failed lookup is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(3600);
/// How long a registry may take.
const REGISTRY_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_IMAGES: usize = 2000;

/// Cached digests, by image name.
#[derive(Debug, Default)]
pub(crate) struct NewestImages {
    known: Mutex<HashMap<String, Known>>,
    lookup_lock: tokio::sync::Mutex<()>,
}

#[derive(Debug, Clone)]
struct Known {
    /// `None` if the lookup failed.
    digest: Option<String>,
    /// What services ran at the lookup. A deployment since then may be newer than `digest`.
    deployed: BTreeSet<String>,
    until: Instant,
}

/// The digests with which services have this image; an empty text for one that has it without.
pub(crate) async fn deployed_digests(client: &Client, image: &str) -> BTreeSet<String> {
    let services = client.get("/services").await.unwrap_or_default();
    let digest_of = |service: &Value| {
        let used = service["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"].as_str()?;
        let kept = service["ImageDigest"].as_str().unwrap_or_default();
        let (name, digest) = used.split_once('@').unwrap_or((used, kept));
        (name == image).then(|| digest.to_owned())
    };
    services
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(digest_of)
        .collect()
}

impl NewestImages {
    /// The digest that an image's name has at its registry.
    pub(crate) async fn digest(
        &self,
        config: &CallerConfig,
        client: &Client,
        image: &str,
        deployed: BTreeSet<String>,
    ) -> Option<String> {
        if let Some(known) = self.known(image, &deployed) {
            return known.digest;
        }
        let _guard = self.lookup_lock.lock().await;
        // Another request may have filled the cache meanwhile.
        if let Some(known) = self.known(image, &deployed) {
            return known.digest;
        }
        let path = format!("/distribution/{image}/json");
        let auth = registry_auth::header(config, client, image).await;
        let auth = auth.as_ref().and_then(|auth| auth.to_str().ok());
        let headers: Vec<(&str, &str)> = auth.map(|auth| (AUTH, auth)).into_iter().collect();
        let asked = client.json_with(Method::GET, &path, None, &headers);
        let answer = tokio::time::timeout(REGISTRY_TIMEOUT, asked).await;
        let answer = answer.ok().and_then(Result::ok);
        let digest =
            answer.and_then(|answer| Some(answer["Descriptor"]["digest"].as_str()?.to_owned()));
        let pause = if digest.is_some() {
            DIGEST_LIFETIME
        } else {
            RETRY_DELAY
        };
        let until = Instant::now() + pause;
        self.keep(
            image,
            Known {
                digest: digest.clone(),
                deployed,
                until,
            },
        );
        digest
    }

    fn known(&self, image: &str, deployed: &BTreeSet<String>) -> Option<Known> {
        let known = self.known.lock().get(image).cloned();
        known.filter(|known| known.until > Instant::now() && known.deployed == *deployed)
    }

    fn keep(&self, image: &str, known: Known) {
        let mut all = self.known.lock();
        if all.len() >= MAX_IMAGES {
            all.clear();
        }
        all.insert(image.to_owned(), known);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cached_digests_expire_and_the_cache_is_bounded() {
        let newest = NewestImages::default();
        let deployed = BTreeSet::from(["sha256:1".to_owned()]);
        let lasting = |lifetime| Known {
            digest: None,
            deployed: deployed.clone(),
            until: Instant::now() + lifetime,
        };
        newest.keep("old:1", lasting(Duration::ZERO));
        assert!(newest.known("old:1", &deployed).is_none());
        for number in 0..2 * MAX_IMAGES {
            newest.keep(&format!("x:{number}"), lasting(DIGEST_LIFETIME));
        }
        assert!(newest.known.lock().len() <= MAX_IMAGES);
        let last = format!("x:{}", 2 * MAX_IMAGES - 1);
        assert!(newest.known(&last, &deployed).unwrap().digest.is_none());
        let redeployed = BTreeSet::from(["sha256:2".to_owned()]);
        assert!(newest.known(&last, &redeployed).is_none());
    }
}
