//! Asks another node of the swarm for parts of images, by the distribution API over the nodes' own TLS.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use http::{Method, StatusCode, header};
use reqwest::RequestBuilder;
use rustls::ClientConfig;
use skep_objects::reference::{Reference, is_digest};

use super::documents::{DIGEST_HEADER, Layer, named};
use super::refusal::Refusal;
use super::web::{Answer, WebClient};
use crate::ImageError;
use crate::blobs::{digest_of, verify};
use crate::manifest::{INDEX_TYPES, MANIFEST_TYPES};
use crate::sha256::Sha256;

/// How long a node may take for a document, which may be on its way to it.
const DOCUMENT_TIMEOUT: Duration = Duration::from_secs(15);
/// A node that sends nothing for so long is given up: another one may have the part.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);

/// The header of a request that shows that the node knows the image's manifest.
pub const PROOF_HEADER: &str = "skep-manifest-proof";

/// The value of that header. It is useless to others who see it, since nodes are identified by their certificates.
pub(crate) fn proof_of(node: &str, manifest: &[u8]) -> String {
    let mut hash = Sha256::default();
    hash.update(node);
    hash.update([0]);
    hash.update(manifest);
    hex::encode(hash.finalize())
}

/// A node that has a part of an image, or is getting it.
#[derive(Debug, Clone)]
pub struct Neighbour {
    /// Its id, which is the server's name in its certificate.
    pub id: String,
    pub hostname: String,
    pub addr: SocketAddr,
    /// The runtime whose network namespace leads to `addr`, if that is not the daemon's.
    pub runtime: Option<tokio::runtime::Handle>,
    /// The id of the node that asks: this host's.
    pub asker: String,
    /// Presents this host's certificate, and requires the peer to be a node of the same swarm.
    pub tls: Arc<ClientConfig>,
}

impl fmt::Display for Neighbour {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.hostname, self.addr)
    }
}

/// What a node answers for a small part.
#[derive(Debug)]
pub(crate) struct NodeDocument {
    pub content: Vec<u8>,
    /// Whether the node would not give it to everybody.
    pub is_restricted: bool,
}

/// Requests to one node. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct NodeSession {
    pub node: Arc<Neighbour>,
    web: WebClient,
    /// That this host knows the manifest of the image.
    proof: Option<Arc<str>>,
}

impl NodeSession {
    /// Does not connect yet.
    pub fn new(node: Neighbour) -> Result<Self, ImageError> {
        let tls = ClientConfig::clone(&node.tls);
        let web = WebClient::for_node(tls, &node.id, node.addr, node.runtime.clone())?;
        let node = Arc::new(node);
        Ok(Self {
            node,
            web,
            proof: None,
        })
    }

    /// The same session, which shows that a registry has given this host the manifest.
    pub fn with_manifest(mut self, manifest: &[u8]) -> Self {
        self.proof = Some(proof_of(&self.node.asker, manifest).into());
        self
    }

    fn request(&self, method: Method, url: &str) -> RequestBuilder {
        let request = self.web.request(method, url);
        match &self.proof {
            Some(proof) => request.header(PROOF_HEADER, &**proof),
            None => request,
        }
    }

    fn url(&self, reference: &Reference, path: &str) -> String {
        format!(
            "https://{}:{}/v2/{}/{path}?ns={}",
            self.node.id,
            self.node.addr.port(),
            reference.path(),
            reference.domain()
        )
    }

    async fn read(
        &self,
        method: Method,
        reference: &Reference,
        path: &str,
    ) -> Result<Answer, ImageError> {
        let accept = [MANIFEST_TYPES, INDEX_TYPES].concat().join(", ");
        let request = self.request(method, &self.url(reference, path));
        let request = request.header(header::ACCEPT, accept);
        let reading = async { Answer::read(self.web.send(request).await?).await };
        let silent = |_| ImageError::Unreachable("it did not respond in time".to_owned());
        let answer = tokio::time::timeout(DOCUMENT_TIMEOUT, reading).await;
        let answer = answer.map_err(silent)??;
        match answer.status.is_success() {
            true => Ok(answer),
            // The answer to a HEAD request has no body with an error.
            false if answer.body.is_empty() => Err(ImageError::Registry(answer.status.to_string())),
            false => Err(ImageError::Registry(Refusal::of(&answer).text())),
        }
    }

    /// A manifest or an index (`manifests`), or a configuration (`blobs`).
    pub async fn document(
        &self,
        reference: &Reference,
        kind: &str,
        digest: &str,
    ) -> Result<NodeDocument, ImageError> {
        let path = format!("{kind}/{digest}");
        let answer = self.read(Method::GET, reference, &path).await?;
        verify("document", digest, &digest_of(&answer.body))?;
        let control = answer.headers.get(header::CACHE_CONTROL);
        Ok(NodeDocument {
            is_restricted: control.is_some_and(|control| control == "private"),
            content: answer.body.into(),
        })
    }

    /// What a tag leads to there.
    pub async fn digest_of_tag(&self, reference: &Reference) -> Result<String, ImageError> {
        let path = named(reference);
        let answer = self.read(Method::HEAD, reference, &path).await?;
        let digest = answer.headers.get(DIGEST_HEADER);
        let digest = digest.and_then(|digest| digest.to_str().ok());
        let digest = digest.filter(|digest| is_digest(digest)).map(str::to_owned);
        digest.ok_or_else(|| ImageError::invalid("response from a node", "it has no digest"))
    }

    /// How long a blob is there.
    pub async fn blob_bytes(&self, reference: &Reference, digest: &str) -> Result<u64, ImageError> {
        let path = format!("blobs/{digest}");
        let answer = self.read(Method::HEAD, reference, &path).await?;
        let length = answer.headers.get(header::CONTENT_LENGTH);
        let length = length.and_then(|length| length.to_str().ok()?.parse().ok());
        length.ok_or_else(|| ImageError::invalid("response from a node", "it has no length"))
    }

    /// A layer from a byte on.
    pub async fn layer(
        &self,
        reference: &Reference,
        digest: &str,
        from: u64,
    ) -> Result<Layer, ImageError> {
        let url = self.url(reference, &format!("blobs/{digest}"));
        let mut request = self.request(Method::GET, &url);
        if from > 0 {
            request = request.header(header::RANGE, format!("bytes={from}-"));
        }
        let late = tokio::time::sleep(IDLE_TIMEOUT);
        let response = self.web.send_until(request, late).await?;
        if !response.status().is_success() {
            let refusal = Refusal::of(&Answer::read(response).await?);
            return Err(ImageError::Registry(refusal.text()));
        }
        Ok(Layer {
            goes_on: response.status() == StatusCode::PARTIAL_CONTENT,
            response,
            idle_timeout: IDLE_TIMEOUT,
        })
    }
}
