//! Checks registries for newer images than services run. Lookups happen only while the dashboard is open, one at a
//! time, and a few times a day for each image.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use http::Method;
use parking_lot::Mutex;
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
    until: Instant,
}

/// Whether a service has this image, by any digest.
pub(crate) async fn is_used(client: &Client, image: &str) -> bool {
    let services = client.get("/services").await.unwrap_or_default();
    let mut services = services.as_array().into_iter().flatten();
    services.any(|service| {
        let used = service["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"].as_str();
        used.and_then(|used| used.split('@').next()) == Some(image)
    })
}

impl NewestImages {
    /// The digest that an image's name has at its registry.
    pub(crate) async fn digest(
        &self,
        config: &CallerConfig,
        client: &Client,
        image: &str,
    ) -> Option<String> {
        if let Some(known) = self.known(image) {
            return known.digest;
        }
        let _guard = self.lookup_lock.lock().await;
        // Another request may have filled the cache meanwhile.
        if let Some(known) = self.known(image) {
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
        self.keep(image, digest.clone(), Instant::now() + pause);
        digest
    }

    fn known(&self, image: &str) -> Option<Known> {
        let known = self.known.lock().get(image).cloned();
        known.filter(|known| known.until > Instant::now())
    }

    fn keep(&self, image: &str, digest: Option<String>, until: Instant) {
        let mut all = self.known.lock();
        if all.len() >= MAX_IMAGES {
            all.clear();
        }
        all.insert(image.to_owned(), Known { digest, until });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cached_digests_expire_and_the_cache_is_bounded() {
        let newest = NewestImages::default();
        newest.keep("old:1", Some("sha256:1".to_owned()), Instant::now());
        assert!(newest.known("old:1").is_none());
        for number in 0..2 * MAX_IMAGES {
            newest.keep(
                &format!("x:{number}"),
                None,
                Instant::now() + DIGEST_LIFETIME,
            );
        }
        assert!(newest.known.lock().len() <= MAX_IMAGES);
        let last = format!("x:{}", 2 * MAX_IMAGES - 1);
        assert!(newest.known(&last).unwrap().digest.is_none());
    }
}
