//! One lookup of a service's image: what the client has asked for, and how long it may wait for registries.

use std::time::Duration;

use parking_lot::Mutex;
use skep_api::{ApiVersion, Call, Daemon};
use skep_objects::reference::Reference;
use skep_objects::service_image::{BUILT_IMAGE, KEEP_IMAGE, NEVER_RESOLVE};
use skep_objects::swarmkit::{ImageRequest, Service, ServiceSpec};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::last_lookup;

/// Earlier clients leave the lookup to the daemon, and read the digest back.
const LOOKS_UP_ITSELF: ApiVersion = ApiVersion(1, 30);
/// How long a client waits for registries in all. The rest of its 2 s is for the commit.
const CLIENT_TIMEOUT: Duration = Duration::from_millis(1700);

pub struct Lookup<'a> {
    pub api: &'a Daemon,
    pub request: ImageRequest,
    /// What is left of [`CLIENT_TIMEOUT`], if that applies.
    remaining: Option<Mutex<Duration>>,
    too_slow: Notify,
}

impl<'a> Lookup<'a> {
    /// A lookup that waits for each request's own deadline.
    pub fn new(api: &'a Daemon, request: ImageRequest) -> Self {
        Self {
            api,
            request,
            remaining: None,
            too_slow: Notify::new(),
        }
    }

    /// A lookup that its caller has to abandon when [`Self::too_slow`] returns.
    pub fn for_waiting_client(api: &'a Daemon, request: ImageRequest) -> Self {
        Self {
            remaining: Some(Mutex::new(CLIENT_TIMEOUT)),
            ..Self::new(api, request)
        }
    }

    /// Every request that may reach a registry goes through this. Once the client's time is used up it never returns,
    /// because no decision may be based on an answer that is only late.
    pub async fn wait_for_registry<T>(&self, request: impl Future<Output = T>) -> T {
        let Some(remaining) = &self.remaining else {
            return request.await;
        };
        let limit = *remaining.lock();
        let begun = Instant::now();
        if let Ok(answer) = timeout(limit, request).await {
            *remaining.lock() = limit.saturating_sub(begun.elapsed());
            return answer;
        }
        self.too_slow.notify_one();
        std::future::pending().await
    }

    /// Returns when the client's time is used up.
    pub async fn too_slow(&self) {
        self.too_slow.notified().await;
    }

    /// Whether the user wrote the image without a digest, if the client has looked it up for this request.
    pub fn was_by_name(&self) -> Option<bool> {
        self.request.is_looked_up.then_some(self.request.is_by_name)
    }
}

/// What a request with this spec says about its image.
pub fn image_request(call: &Call, spec: &ServiceSpec) -> ImageRequest {
    let has_header = |(name, value): (&str, &str)| call.header(name) == value;
    let by_name = spec
        .container_spec()
        .and_then(|container| Reference::parse(&container.image).ok())
        .and_then(|image| last_lookup::was_by_name(call, &image.or_latest()));
    ImageRequest {
        keeps_image: has_header(KEEP_IMAGE),
        never_resolves: has_header(NEVER_RESOLVE),
        is_for_build: has_header(BUILT_IMAGE),
        is_old_client: call.version < LOOKS_UP_ITSELF,
        is_looked_up: by_name.is_some(),
        is_by_name: by_name == Some(true),
    }
}

/// A client that sends back the image of a waiting request has not asked for another one, so that request still counts.
pub fn inherit(request: ImageRequest, spec: &ServiceSpec, shown: Option<&Service>) -> ImageRequest {
    let image = |spec: &ServiceSpec| spec.container_spec().map(|sent| sent.image.clone());
    shown
        .and_then(|service| service.spec.as_ref())
        .filter(|waiting| !request.is_looked_up && image(waiting) == image(spec))
        .and_then(ServiceSpec::pending_lookup)
        .unwrap_or(request)
}

/// A service as clients see it, but with the spec that a waiting request would replace. `None` if that creates it.
pub fn without_pending(shown: &Service) -> Option<Service> {
    let mut service = shown.clone();
    if shown.spec.as_ref()?.pending_lookup().is_some() {
        service.spec = Some(service.previous_spec.take()?);
    }
    Some(service)
}
