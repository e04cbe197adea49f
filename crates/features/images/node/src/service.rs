//! Serves other nodes over the distribution API. They may read content that is open to the whole swarm, and content
//! that was pulled with credentials if they need it for a task.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http::{HeaderValue, Request, header};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use skep_async_trait::async_trait;
use skep_image::{OWN_REGISTRY, PROOF_HEADER};
use skep_objects::reference::Reference;
use skep_objects::skep_v1::AdmitRequest;
use skep_registry::{Access, Action, RegistryError, Response};
use tokio::time::Instant;
use tracing::debug;

use super::ImageExchange;

/// How long a node may take between two requests.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the managers' decision stays valid.
const ADMISSION_LIFETIME: Duration = Duration::from_secs(30);
/// More of them are forgotten at once.
const MAX_ADMITTED: usize = 1000;

impl ImageExchange {
    /// Serves one connection.
    pub(super) async fn serve_http(self: Arc<Self>, stream: skep_rpc::NodeStream, node: String) {
        let answer = service_fn(|request: Request<Incoming>| {
            let (exchange, node) = (Arc::clone(&self), node.clone());
            async move { Ok::<_, std::convert::Infallible>(exchange.answer(node, request).await) }
        });
        let mut builder = http1::Builder::new();
        builder
            .timer(TokioTimer::new())
            .header_read_timeout(IDLE_TIMEOUT);
        let serving = builder.serve_connection(TokioIo::new(stream), answer);
        if let Err(error) = serving.await {
            debug!(%error, node.id = node, "connection for images ended early");
        }
    }

    async fn answer(self: Arc<Self>, node: String, request: Request<Incoming>) -> Response {
        let proof = request.headers().get(PROOF_HEADER);
        let proof = proof.and_then(|proof| proof.to_str().ok());
        let access = NodeAccess {
            exchange: &self,
            node,
            proof: proof.map(str::to_owned),
            is_restricted: AtomicBool::new(false),
        };
        let query = request.uri().query().unwrap_or_default();
        let registry = match query
            .split('&')
            .any(|it| it.strip_prefix("ns=") == Some(OWN_REGISTRY))
        {
            true => &self.pushed,
            false => &self.registry,
        };
        let is_lookup = request.method() == http::Method::HEAD;
        let mut response = registry.answer(request, &access).await;
        if is_lookup {
            // A new build has got its digest only now. The asker, and tasks, will look for that at once.
            self.images.tell_others().await;
        }
        if access.is_restricted.into_inner() {
            // The node is to ask who may have it, as this one does.
            let private = HeaderValue::from_static("private");
            response
                .headers_mut()
                .insert(header::CACHE_CONTROL, private);
        }
        response
    }

    /// Asks the managers whether a node may have what these images have. None: it has to be a node of the swarm.
    async fn admits(&self, node: &str, images: Vec<String>) -> bool {
        let key = (node.to_owned(), images);
        let known = self.admitted.lock().get(&key).copied();
        if known.is_some_and(|until| Instant::now() < until) {
            return true;
        }
        let request = AdmitRequest {
            node_id: key.0.clone(),
            images: key.1.clone(),
        };
        let answer = self.ask_leader(
            request,
            |mut client, it| async move { client.admit(it).await },
        );
        let is_admitted = answer.await.is_some_and(|it| it.admitted);
        if is_admitted {
            let mut admitted = self.admitted.lock();
            if admitted.len() >= MAX_ADMITTED {
                admitted.clear();
            }
            admitted.insert(key, Instant::now() + ADMISSION_LIFETIME);
        }
        is_admitted
    }
}

/// What one request of a node may do.
struct NodeAccess<'a> {
    exchange: &'a ImageExchange,
    node: String,
    /// That it has the manifest of the image.
    proof: Option<String>,
    is_restricted: AtomicBool,
}

impl NodeAccess<'_> {
    fn is_proven(&self, reference: &Reference) -> bool {
        let (Some(part), Some(proof)) = (reference.digest(), &self.proof) else {
            return false;
        };
        let images = &self.exchange.images;
        images.is_proven(part, &self.node, proof)
    }
}

#[async_trait]
impl Access for NodeAccess<'_> {
    async fn check(
        &self,
        action: Action,
        reference: Option<&Reference>,
    ) -> Result<(), RegistryError> {
        let Some(reference) = reference.filter(|_| action == Action::Pull) else {
            return Err(RegistryError::denied("other nodes may only pull"));
        };
        // Whatever was pushed to a registry of the swarm is for all of its nodes.
        let images = match reference.domain() {
            OWN_REGISTRY => None,
            _ => self.exchange.images.restricted_to(reference),
        };
        self.is_restricted
            .store(images.is_some(), Ordering::Relaxed);
        let text = match &images {
            Some(_) if self.is_proven(reference) => return Ok(()),
            Some(_) => "it was pulled with credentials, and the node has no task that needs it",
            None => "the managers do not know the node, or do not answer",
        };
        let images = images.unwrap_or_default();
        match self.exchange.admits(&self.node, images).await {
            true => Ok(()),
            false => Err(RegistryError::denied(text)),
        }
    }
}
