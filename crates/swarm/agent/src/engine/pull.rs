//! Provides the images of tasks. If the registry does not respond, a local image is used at once.
//! Tasks that need the same image at the same time share one request. A registry that did not
//! respond is asked again in the background, so that no task waits for it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use skep_async::boxed;
use skep_image::{GcState, ImageError, Images, Progress, PullOptions, RegistryAuth};
use skep_objects::ErrorKind;
use skep_objects::platform::Platform;
use skep_objects::reference::Reference;
use skep_objects::swarmkit::ContainerSpec;
use tokio::sync::Mutex as AsyncMutex;
use tokio::task::JoinSet;
use tracing::debug;

/// How long the registry may take to resolve an image's name, if there is a local image.
const RESOLVE_TIMEOUT: Duration = Duration::from_millis(1500);
/// The same if the local image is from that registry, which may have a newer one.
const KNOWN_REGISTRY_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a failed request holds for other tasks. A successful one holds only for those that have waited for it.
const RESULT_LIFETIME: Duration = Duration::from_secs(10);

/// An image of this size is packed before another node could answer.
const QUICKLY_PACKED_BYTES: u64 = 32 << 20;

/// The pause after a registry did not respond again.
const SILENT_REGISTRY_PAUSE: Duration = Duration::from_secs(1);

/// Provides images.
#[derive(Debug)]
pub(super) struct Puller {
    images: Images,
    /// Use a local image without asking the registry (`DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1`).
    prefer_local: bool,
    /// By name: tasks that ask before this time need no request.
    asked: Mutex<BTreeMap<String, Arc<AsyncMutex<Option<Instant>>>>>,
    silent: Arc<Mutex<SilentRegistries>>,
    /// Requests to registries that did not respond. They are cancelled when this is dropped.
    probes: Mutex<JoinSet<()>>,
}

/// Registries that did not respond to their last request, by domain.
#[derive(Debug, Default)]
struct SilentRegistries {
    domains: BTreeSet<String>,
    /// Those that are being asked again.
    probed: BTreeSet<String>,
}

impl Puller {
    pub(super) fn new(images: Images, prefer_local: bool) -> Self {
        Self {
            images,
            prefer_local,
            asked: Mutex::default(),
            silent: Arc::default(),
            probes: Mutex::default(),
        }
    }

    /// Makes a task's image available. Fails only if there is no image in the end.
    pub(super) async fn ensure(&self, spec: &ContainerSpec) -> Result<(), ImageError> {
        let reference = match Reference::parse(&spec.image) {
            Ok(reference) => reference.or_latest(),
            // The spec may have the id of a local image.
            Err(_) if self.images.resolve(&spec.image).is_ok() => return Ok(()),
            Err(error) => return Err(error.into()),
        };
        let is_pinned = reference.digest().is_some();
        if (is_pinned || self.prefer_local) && self.has_for_host(&spec.image) {
            return Ok(());
        }
        let cell = {
            let mut asked = self.asked.lock();
            asked.retain(|_, cell| Arc::strong_count(cell) > 1 || !is_stale(cell));
            Arc::clone(asked.entry(reference.to_string()).or_default())
        };
        let begun = Instant::now();
        let mut last = cell.lock().await;
        let has_local = self.images.resolve(&spec.image).is_ok();
        if self.has_for_host(&spec.image) && last.is_some_and(|until| begun < until) {
            return Ok(());
        }
        let auth = RegistryAuth::decode(
            spec.pull_options
                .as_ref()
                .map_or("", |o| o.registry_auth.as_str()),
        )?;
        if has_local && self.is_silent(reference.domain()) {
            self.ask_again(&reference, auth);
            return Ok(());
        }
        let outcome = match is_pinned {
            true => self.bring(&reference, spec, auth).await,
            false => self.pull(&reference, spec, auth, has_local).await,
        };
        *last = Some(
            Instant::now()
                + outcome
                    .as_ref()
                    .map_or(RESULT_LIFETIME, |()| Duration::ZERO),
        );
        match outcome {
            Err(error) if has_local => {
                if error.is_unreachable() {
                    let domain = reference.domain().to_owned();
                    self.silent.lock().domains.insert(domain);
                }
                debug!(%error, image = %spec.image, "image pull failed, using the local image");
                Ok(())
            }
            other => other,
        }
    }

    /// Gets an image by its digest. One that was loaded here from an archive may have it too: that is known
    /// once its layers are packed for transfer.
    async fn bring(
        &self,
        reference: &Reference,
        spec: &ContainerSpec,
        auth: RegistryAuth,
    ) -> Result<(), ImageError> {
        let tagged = reference.tag().and_then(|tag| reference.with_tag(tag).ok());
        let here = tagged.and_then(|tagged| self.images.resolve(&tagged.to_string()).ok());
        let bytes = here.map_or(u64::MAX, |image| image.size_bytes());
        let is_small = bytes <= QUICKLY_PACKED_BYTES;
        if is_small && self.images.is_made_here_too(reference).await {
            return Ok(());
        }
        match self.pull(reference, spec, auth, false).await {
            Err(_) if !is_small && self.images.is_made_here_too(reference).await => Ok(()),
            pulled => pulled,
        }
    }

    async fn pull(
        &self,
        reference: &Reference,
        spec: &ContainerSpec,
        auth: RegistryAuth,
        has_local: bool,
    ) -> Result<(), ImageError> {
        if has_local {
            let local = self.images.resolve(&spec.image)?;
            let is_known = local
                .digests
                .iter()
                .any(|it| it.domain() == reference.domain());
            let limit = if is_known {
                KNOWN_REGISTRY_TIMEOUT
            } else {
                RESOLVE_TIMEOUT
            };
            let ask = self.images.distribution(reference, &auth);
            let Ok(answer) = tokio::time::timeout(limit, ask).await else {
                return Err(ImageError::Unreachable(
                    "registry does not answer".to_owned(),
                ));
            };
            let digest = answer?.digest;
            let is_current = local.repo_digests().iter().any(|d| d.ends_with(&digest));
            if is_current && self.has_for_host(&spec.image) {
                return Ok(());
            }
        }
        let options = PullOptions {
            platform: None,
            auth,
            gc_state: Some(GcState::Deployed),
        };
        self.images
            .pull(reference, &options, &Progress::none())
            .await
            .map(|_| ())
    }

    /// Whether a name leads to an image for this host's processor. After `docker pull --platform` the same name and digest
    /// lead to one for another.
    fn has_for_host(&self, name: &str) -> bool {
        let image = self.images.resolve(name);
        image.is_ok_and(|image| {
            image.config.platform().architecture == Platform::host().architecture
        })
    }

    fn is_silent(&self, domain: &str) -> bool {
        self.silent.lock().domains.contains(domain)
    }

    /// Asks a registry again in the background.
    fn ask_again(&self, reference: &Reference, auth: RegistryAuth) {
        let domain = reference.domain().to_owned();
        if !self.silent.lock().probed.insert(domain.clone()) {
            return;
        }
        let (images, silent) = (self.images.clone(), Arc::clone(&self.silent));
        let reference = reference.clone();
        let mut probes = self.probes.lock();
        while probes.try_join_next().is_some() {}
        probes.spawn(boxed(async move {
            let ask = images.distribution(&reference, &auth);
            let answer = tokio::time::timeout(RESULT_LIFETIME, ask).await;
            // Any answer counts, even a refusal: the registry responds.
            let answered = !matches!(answer, Err(_) | Ok(Err(ImageError::Unreachable(_))));
            if !answered {
                tokio::time::sleep(SILENT_REGISTRY_PAUSE).await;
            }
            let mut silent = silent.lock();
            silent.probed.remove(&domain);
            if answered {
                silent.domains.remove(&domain);
            }
        }));
    }
}

/// The error of a task whose image cannot be pulled. Docker's says only that the image is missing, which hides an
/// expired login. So a task with credentials also shows the registry's answer.
pub(super) fn task_error(spec: &ContainerSpec, error: &ImageError) -> String {
    let missing = format!("No such image: {}", spec.image);
    let options = spec.pull_options.as_ref();
    let has_login = options.is_some_and(|options| !options.registry_auth.is_empty());
    match error.kind() {
        ErrorKind::NotFound if has_login => format!("{missing} ({error})"),
        ErrorKind::NotFound => missing,
        _ if error.is_unreachable() => missing,
        _ => error.to_string(),
    }
}

fn is_stale(cell: &AsyncMutex<Option<Instant>>) -> bool {
    match cell.try_lock() {
        Ok(at) => at.is_none_or(|until| until <= Instant::now()),
        Err(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::net::TcpListener;

    use super::*;

    #[test]
    fn a_task_with_a_login_shows_why_the_registry_denied_it() {
        let denied = ImageError::NotInRegistry("denied: the token has expired".to_owned());
        let mut spec = ContainerSpec::with_image("web:1");
        assert_eq!(task_error(&spec, &denied), "No such image: web:1");
        spec.pull_options.get_or_insert_default().registry_auth = "login".to_owned();
        assert_eq!(
            task_error(&spec, &denied),
            "No such image: web:1 (denied: the token has expired)"
        );
    }

    #[tokio::test]
    async fn a_silent_registry_is_asked_once_a_second_however_many_tasks_start() {
        let dir = tempfile::tempdir().unwrap();
        let images = Images::open(dir.path(), Default::default()).unwrap();
        let puller = Puller::new(images, false);
        // It takes connections and ends them.
        let registry = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let image = format!("{}/web:1", registry.local_addr().unwrap());
        let image = Reference::parse(&image).unwrap();
        let connections = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&connections);
        let serving = skep_async::spawn(async move {
            while registry.accept().await.is_ok() {
                counted.fetch_add(1, Ordering::Relaxed);
            }
        });
        let begun = Instant::now();
        while begun.elapsed() < SILENT_REGISTRY_PAUSE * 5 / 2 {
            puller.ask_again(&image, RegistryAuth::default());
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        serving.abort();
        // Three times, each with TLS and without.
        let connections = connections.load(Ordering::Relaxed);
        assert!((2..=6).contains(&connections), "{connections}");
    }
}
