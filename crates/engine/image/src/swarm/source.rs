//! Where one pull gets its parts from: each from another node, if one has it or is getting it, and otherwise from the
//! registry. The registry is contacted when it is needed.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use skep_objects::reference::Reference;
use tokio::sync::Mutex as AsyncMutex;
use tracing::debug;

use super::documents::ExpectedDocument;
use super::neighbours::Neighbours;
use crate::arrivals::Arrival;
use crate::blobs::digest_of;
use crate::manifest::{FetchedManifest, fetched};
use crate::registry::{Layer, Neighbour, NodeSession, RegistryRoute, Session};
use crate::{ImageError, Images, RegistryAuth};

/// So many nodes are asked for a part before the registry is.
const MAX_NODES: usize = 8;
/// So many of their failures are reported.
const MAX_TOLD: usize = 3;

/// The sources of one pull.
pub(crate) struct Source {
    images: Images,
    reference: Reference,
    has_credentials: bool,
    neighbours: Option<Arc<dyn Neighbours>>,
    way: AsyncMutex<Way>,
    /// The image's manifest, which shows other nodes that this host may have the layers.
    manifest: Mutex<Option<Arc<[u8]>>>,
    /// The node that gave the last document: it has the others of the image too.
    last: Mutex<Option<NodeSession>>,
    /// Why nodes did not give what they were asked for.
    failures: Mutex<Vec<String>>,
    /// Whether a node gave something that is not for everybody.
    is_restricted: AtomicBool,
    /// What others can have before the image is recorded.
    expected: Mutex<Vec<ExpectedDocument>>,
    arrived: Mutex<Vec<Arrival>>,
}

/// The registry and its mirrors.
struct Way {
    route: RegistryRoute,
    session: Option<Session>,
}

/// The node or registry that a layer is downloaded from.
pub(crate) enum LayerSource {
    Node(NodeSession, Reference),
    Registry(Session),
}

impl LayerSource {
    pub async fn layer(&self, digest: &str, from: u64) -> Result<Layer, ImageError> {
        match self {
            Self::Node(node, reference) => node.layer(reference, digest, from).await,
            Self::Registry(session) => session.layer(digest, from).await,
        }
    }
}

impl Source {
    pub async fn new(images: &Images, reference: &Reference, auth: &RegistryAuth) -> Self {
        let config = images.0.registry.config();
        let way = Way {
            route: RegistryRoute::to_pull(config, reference, auth).await,
            session: None,
        };
        Self {
            neighbours: images.neighbours(),
            ..Self::by(way, images, reference, auth)
        }
    }

    /// The registry that has a plugin. Other nodes give parts of images only.
    pub async fn of_plugin(
        images: &Images,
        session: Session,
        reference: &Reference,
        auth: &RegistryAuth,
    ) -> Self {
        let config = images.0.registry.config();
        let route = RegistryRoute::to_pull(config, reference, auth).await;
        let way = Way {
            route: route.of_plugin(),
            session: Some(session),
        };
        Self::by(way, images, reference, auth)
    }

    fn by(way: Way, images: &Images, reference: &Reference, auth: &RegistryAuth) -> Self {
        Self {
            images: images.clone(),
            reference: reference.clone(),
            has_credentials: !auth.is_empty(),
            neighbours: None,
            way: AsyncMutex::new(way),
            manifest: Mutex::default(),
            last: Mutex::default(),
            failures: Mutex::default(),
            is_restricted: AtomicBool::new(false),
            expected: Mutex::default(),
            arrived: Mutex::default(),
        }
    }

    /// The registry or mirror in use, or the next one that answers.
    async fn registry(&self) -> Result<Session, ImageError> {
        let mut way = self.way.lock().await;
        if let Some(session) = &way.session {
            return Ok(session.clone());
        }
        let session = way.route.next().await?;
        way.session = Some(session.clone());
        Ok(session)
    }

    /// Goes on with the next registry or mirror after a failure. If there is none, or the failure is this host's own, it
    /// is returned, with what other nodes said.
    pub async fn leave(&self, error: ImageError) -> Result<(), ImageError> {
        let mut way = self.way.lock().await;
        let left = match way.session.take() {
            Some(_) => way.route.leave(error),
            None => Err(error),
        };
        let failures = self.failures.lock();
        left.map_err(|error| match failures.is_empty() {
            true => error,
            false => ImageError::NoSource {
                registry: Box::new(error),
                nodes: failures.join("; "),
            },
        })
    }

    /// The digest that the reference currently resolves to, if a simple lookup gives it: a registry does not count that
    /// as a pull. If no registry answers, a node that has the tag is used, which is reported as well.
    pub async fn digest(&self) -> Result<(Option<String>, Option<String>), ImageError> {
        if let Some(digest) = self.reference.digest() {
            return Ok((Some(digest.to_owned()), None));
        }
        let asked = match self.registry().await {
            Ok(session) => session.top_digest().await,
            Err(error) => Err(error),
        };
        match asked {
            Err(error) if error.is_unreachable() => {
                let reason = error.to_string();
                let (digest, node) = self.digest_of_node().await.ok_or(error)?;
                self.failures.lock().push(reason);
                let name = self.reference.familiar();
                let told = format!(
                    "The registry does not answer; using {name} from node {}",
                    node.hostname
                );
                Ok((Some(digest), Some(told)))
            }
            asked => asked.map(|digest| (digest, None)),
        }
    }

    async fn digest_of_node(&self) -> Option<(String, Arc<Neighbour>)> {
        let neighbours = self.neighbours.as_ref()?;
        let tag = digest_of(self.reference.to_string().as_bytes());
        let mut failed = Vec::new();
        while failed.len() < MAX_NODES {
            let node = neighbours.locate(&tag, true, &failed).await?;
            let session = NodeSession::new(node).ok()?;
            match session.digest_of_tag(&self.reference).await {
                Ok(digest) => return Some((digest, session.node)),
                Err(error) => self.note(&session, &error, &mut failed),
            }
        }
        None
    }

    /// The manifest or index that the reference leads to, whose digest may be known.
    pub async fn top(&self, digest: Option<&str>) -> Result<FetchedManifest, ImageError> {
        let Some(digest) = digest.filter(|_| self.neighbours.is_some()) else {
            return self.registry().await?.top().await;
        };
        let expected = self.expect(digest);
        if let Some(content) = self.of_nodes("manifests", digest).await {
            self.hand_on(expected, &content).await?;
            return fetched(&self.reference.with_digest(digest)?, content, digest);
        }
        let top = self.registry().await?.top().await?;
        // The tag may have moved since.
        if top.digest == digest {
            self.hand_on(expected, &top.content).await?;
        }
        Ok(top)
    }

    /// The manifest of one image of an index.
    pub async fn manifest(&self, digest: &str) -> Result<FetchedManifest, ImageError> {
        if self.neighbours.is_none() {
            return self.registry().await?.manifest(digest).await;
        }
        let expected = self.expect(digest);
        let manifest = match self.of_nodes("manifests", digest).await {
            Some(content) => fetched(&self.reference.with_digest(digest)?, content, digest)?,
            None => self.registry().await?.manifest(digest).await?,
        };
        self.hand_on(expected, &manifest.content).await?;
        Ok(manifest)
    }

    /// Names the manifest of the image whose parts are wanted from here on.
    pub fn know(&self, manifest: &[u8]) {
        *self.manifest.lock() = Some(manifest.into());
    }

    /// An image's configuration, tried again after faults.
    pub async fn config(&self, digest: &str) -> Result<Vec<u8>, ImageError> {
        let expected = self.neighbours.as_ref().map(|_| self.expect(digest));
        let mut config = self.of_nodes("blobs", digest).await;
        let mut retries = self.images.0.registry.retry_budget();
        let config = loop {
            if let Some(config) = config.take() {
                break config;
            }
            match self.registry().await?.document(digest).await {
                Ok(found) => config = Some(found),
                Err(error) => tokio::time::sleep(retries.delay_after(error)?).await,
            }
        };
        if let Some(expected) = expected {
            self.hand_on(expected, &config).await?;
        }
        Ok(config)
    }

    /// The source for a layer, other than the nodes that failed to.
    pub async fn of_layer(
        &self,
        digest: &str,
        failed: &[String],
    ) -> Result<LayerSource, ImageError> {
        if let Some(neighbours) = self
            .neighbours
            .as_ref()
            .filter(|_| failed.len() < MAX_NODES)
            && let Some(node) = neighbours.locate(digest, false, failed).await
        {
            return Ok(LayerSource::Node(
                self.session(node)?,
                self.reference.clone(),
            ));
        }
        self.registry().await.map(LayerSource::Registry)
    }

    /// Remembers why a node did not give what it was asked for.
    pub fn note(&self, session: &NodeSession, error: &ImageError, failed: &mut Vec<String>) {
        let node = &session.node;
        let image = self.reference.familiar();
        debug!(node.id = node.id, image, %error, "fetching part of an image from a node failed");
        failed.push(node.id.clone());
        let mut failures = self.failures.lock();
        let name = node.to_string();
        if failures.len() < MAX_TOLD && !failures.iter().any(|told| told.starts_with(&name)) {
            failures.push(format!("{name}: {error}"));
        }
    }

    /// The image's name, while others must show that they need it.
    pub fn restricted_to(&self) -> Option<Arc<str>> {
        let is_restricted = self.has_credentials || self.is_restricted.load(Ordering::Relaxed);
        is_restricted.then(|| self.reference.to_string().into())
    }

    /// Whether the image came for credentials that it needs.
    pub async fn is_restricted(&self) -> bool {
        if self.is_restricted.load(Ordering::Relaxed) {
            return true;
        }
        let session = self.way.lock().await.session.clone();
        match session.filter(|_| self.has_credentials) {
            Some(session) => session.needs_credentials().await,
            None => false,
        }
    }

    fn expect(&self, digest: &str) -> ExpectedDocument {
        self.images.expect_document(digest, self.restricted_to())
    }

    /// Keeps a document, and lets others have it while this pull lasts.
    async fn hand_on(&self, expected: ExpectedDocument, content: &[u8]) -> Result<(), ImageError> {
        expected.put(content, self.restricted_to()).await?;
        self.expected.lock().push(expected);
        Ok(())
    }

    /// Remembers who may have a layer that is here, until the image's record says so.
    pub fn keep_arrival(&self, arrival: Arrival) {
        self.arrived.lock().push(arrival);
    }

    /// A node that was asked before has open connections.
    fn session(&self, node: Neighbour) -> Result<NodeSession, ImageError> {
        let last = self.last.lock().clone();
        let session = match last.filter(|last| last.node.id == node.id) {
            Some(last) => last,
            None => NodeSession::new(node)?,
        };
        Ok(self.proven(session))
    }

    fn proven(&self, session: NodeSession) -> NodeSession {
        match &*self.manifest.lock() {
            Some(manifest) => session.with_manifest(manifest),
            None => session,
        }
    }

    /// A small part from another node; none where no node gives it.
    async fn of_nodes(&self, kind: &str, digest: &str) -> Option<Vec<u8>> {
        let neighbours = self.neighbours.as_ref()?;
        let mut failed = Vec::new();
        let mut next = self.last.lock().clone();
        while failed.len() < MAX_NODES {
            let session = match next.take() {
                Some(session) => self.proven(session),
                None => {
                    let node = neighbours.locate(digest, true, &failed).await?;
                    self.session(node).ok()?
                }
            };
            match session.document(&self.reference, kind, digest).await {
                Ok(document) => {
                    self.is_restricted
                        .fetch_or(document.is_restricted, Ordering::Relaxed);
                    *self.last.lock() = Some(session);
                    return Some(document.content);
                }
                Err(error) => self.note(&session, &error, &mut failed),
            }
        }
        None
    }
}
