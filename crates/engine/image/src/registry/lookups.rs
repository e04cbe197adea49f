//! Asks a registry for a tag's digest on behalf of a service.
//!
//! A slow registry is waited for. One that does not answer must not cost each deployment its timeouts, on sites without
//! internet least of all. So it gets little time, while the request goes on in the background and shows when it is back.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use skep_async::boxed;
use skep_objects::reference::{DEFAULT_DOMAIN, Reference};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::{RegistryAuth, RegistryConfig, RegistryRoute};
use crate::{ImageError, Images};

const FULL_TIMEOUT: Duration = Duration::from_secs(120);
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);
/// For a registry that may not exist for this site, after it has timed out.
const OFFLINE_TIMEOUT: Duration = Duration::from_millis(300);
/// For so long, a registry that has timed out gets only the short timeout, and one that may not exist is not asked again.
const FAILURE_MEMORY: Duration = Duration::from_secs(30);
const MAX_REGISTRIES: usize = 1000;

#[derive(Debug, Default)]
struct History {
    has_answered: bool,
    /// When the last request ended, if it did not reach the registry.
    failed: Option<Instant>,
    /// The same, if that took longer than the short timeout.
    timed_out: Option<Instant>,
    /// Lives as long as a request that has exceeded its timeout.
    overdue: std::sync::Weak<()>,
}

impl History {
    /// `None` if the registry is not asked now.
    fn timeout(&self, is_expected: bool) -> Option<Duration> {
        let has_just_failed = self.failed.is_some_and(|at| at.elapsed() < FAILURE_MEMORY);
        let short = match (is_expected || self.has_answered, self.timed_out) {
            (true, Some(at)) if at.elapsed() < FAILURE_MEMORY => SHORT_TIMEOUT,
            (true, _) => return Some(FULL_TIMEOUT),
            (false, _) if has_just_failed => return None,
            (false, Some(_)) => OFFLINE_TIMEOUT,
            (false, None) => SHORT_TIMEOUT,
        };
        (self.overdue.strong_count() == 0).then_some(short)
    }

    fn note(&mut self, result: &Result<String, ImageError>, duration: Duration) {
        let is_unreachable = result.as_ref().is_err_and(ImageError::is_unreachable);
        self.has_answered |= !is_unreachable;
        self.failed = is_unreachable.then(Instant::now);
        self.timed_out = self.failed.filter(|_| duration > SHORT_TIMEOUT);
    }
}

#[derive(Debug, Default)]
pub(super) struct Lookups {
    by_domain: Mutex<BTreeMap<String, Arc<Mutex<History>>>>,
    requests: Mutex<JoinSet<()>>,
}

impl Lookups {
    async fn run(
        &self,
        domain: &str,
        is_expected: bool,
        request: impl Future<Output = Result<String, ImageError>> + Send + 'static,
    ) -> Result<String, ImageError> {
        let silent = || ImageError::Unreachable("the registry does not answer".to_owned());
        let history = self.history_of(domain);
        let limit = history.lock().timeout(is_expected).ok_or_else(silent)?;
        let (reply, answer) = oneshot::channel();
        // The task keeps the time, because a caller may give up before the limit.
        self.spawn(async move {
            let (running, begun) = (Arc::new(()), Instant::now());
            let mut request = pin!(async {
                let answer = timeout(FULL_TIMEOUT, request).await;
                let result = answer.unwrap_or_else(|_| Err(silent()));
                history.lock().note(&result, begun.elapsed());
                result
            });
            if let Ok(result) = timeout(limit, &mut request).await {
                let _ = reply.send(result);
                return;
            }
            history.lock().overdue = Arc::downgrade(&running);
            drop(reply);
            let _ = request.await;
        });
        answer.await.unwrap_or_else(|_| Err(silent()))
    }

    fn history_of(&self, domain: &str) -> Arc<Mutex<History>> {
        let mut all = self.by_domain.lock();
        if all.len() >= MAX_REGISTRIES {
            all.clear();
        }
        all.entry(domain.to_owned()).or_default().clone()
    }

    fn spawn(&self, request: impl Future<Output = ()> + Send + 'static) {
        let mut requests = self.requests.lock();
        while requests.try_join_next().is_some() {}
        requests.spawn(boxed(request));
    }
}

impl Images {
    /// The digest of a tag in its registry, by a request that does not count as a pull. `expects_hub` says that Docker Hub
    /// should be reachable, even if it has not answered since the daemon started.
    ///
    /// # Errors
    /// The registry refuses, or does not answer.
    pub async fn digest_in_registry(
        &self,
        name: &Reference,
        auth: &RegistryAuth,
        expects_hub: bool,
    ) -> Result<String, ImageError> {
        let (registry, domain) = (&self.0.registry, name.domain());
        let config = registry.config();
        let is_expected = expects_hub || domain != DEFAULT_DOMAIN || !config.mirrors.is_empty();
        let request = request_digest(config, name.clone(), auth.clone());
        registry.lookups.run(domain, is_expected, request).await
    }

    /// The tags of a name's repository.
    ///
    /// # Errors
    /// The registry refuses, or does not answer.
    pub async fn tags_in_registry(
        &self,
        name: &Reference,
        auth: &RegistryAuth,
    ) -> Result<Vec<String>, ImageError> {
        self.0.registry.tags(name, auth).await
    }
}

async fn request_digest(
    config: Arc<RegistryConfig>,
    name: Reference,
    auth: RegistryAuth,
) -> Result<String, ImageError> {
    let mut route = RegistryRoute::to_pull(config, &name, &auth).await;
    loop {
        let session = route.next().await?;
        let found = match session.top_digest().await.transpose() {
            Some(found) => found,
            // Only the answer to a GET has the reason.
            None => session.top().await.map(|it| it.digest),
        };
        match found {
            Ok(digest) => return Ok(digest),
            Err(error) => route.leave(error)?,
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    /// Whether a request of this many seconds gives a digest, and how many milliseconds its caller waits.
    async fn ask(
        lookups: &Lookups,
        is_expected: bool,
        seconds: u64,
        succeeds: bool,
    ) -> (bool, u128) {
        let begun = Instant::now();
        let request = async move {
            sleep(Duration::from_secs(seconds)).await;
            succeeds
                .then(String::new)
                .ok_or(ImageError::Unreachable(String::new()))
        };
        let result = lookups.run("registry", is_expected, request).await;
        (result.is_ok(), begun.elapsed().as_millis())
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_registry_is_waited_for_and_a_hung_one_only_once() {
        let lookups = Lookups::default();
        assert_eq!(ask(&lookups, true, 50, true).await, (true, 50_000));
        assert_eq!(ask(&lookups, true, 60, false).await, (false, 60_000));
        assert_eq!(ask(&lookups, true, 5, true).await, (false, 2000));
        assert_eq!(ask(&lookups, true, 5, true).await, (false, 0));
        sleep(Duration::from_secs(4)).await;
        assert_eq!(ask(&lookups, true, 50, true).await, (true, 50_000));
    }

    #[tokio::test(start_paused = true)]
    async fn a_site_without_internet_hardly_waits() {
        let lookups = Lookups::default();
        assert_eq!(ask(&lookups, false, 15, false).await, (false, 2000));
        sleep(Duration::from_secs(3600)).await;
        assert_eq!(ask(&lookups, false, 5, true).await, (false, 300));
        sleep(Duration::from_secs(5)).await;
        assert_eq!(ask(&lookups, false, 5, true).await, (true, 5000));
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_becomes_overdue_although_its_caller_has_left() {
        let lookups = Lookups::default();
        let impatient = timeout(Duration::from_secs(1), ask(&lookups, false, 15, false));
        assert!(impatient.await.is_err());
        sleep(Duration::from_secs(2)).await;
        assert_eq!(ask(&lookups, false, 15, false).await, (false, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn a_registry_that_has_never_answered_is_asked_again_only_later_or_if_it_is_needed() {
        let lookups = Lookups::default();
        assert_eq!(ask(&lookups, false, 1, false).await, (false, 1000));
        assert_eq!(ask(&lookups, false, 1, true).await, (false, 0));
        assert_eq!(ask(&lookups, true, 1, false).await, (false, 1000));
        sleep(FAILURE_MEMORY).await;
        assert_eq!(ask(&lookups, false, 1, true).await, (true, 1000));
    }
}
