//! Dispatches requests to their handlers.

use std::fmt::Display;
use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt as _;
use http::{Method, Request, StatusCode};
use http_body_util::BodyExt as _;
use skep_image::{Images, OWN_REGISTRY};
use tokio::sync::Semaphore;

use crate::access::Access;
use crate::answer::{Answer, Response};
use crate::call::{Call, Content};
use crate::error::{ErrorCode, RegistryError};
use crate::query::Query;
use crate::route::Route;
use crate::shared_tags::SharedTags;

/// Requests that write at the same time. Others wait for their turn.
const MAX_WRITERS: usize = 64;

/// The two kinds of content that a registry can have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Backend {
    /// The engine's images. What is pushed becomes one of them.
    Images,
    /// What was pushed, byte for byte, whatever it is.
    Repositories,
}

/// A host's images as a registry. Clones are the same one.
#[derive(Debug, Clone)]
pub struct Registry {
    pub(crate) images: Images,
    pub(crate) backend: Backend,
    /// Whether other nodes bring what clients have pushed to them.
    pub(crate) takes_copies: bool,
    pub(crate) writers: Arc<Semaphore>,
    /// The tags, where other hosts have the same registry. None: they are in the repositories here.
    pub(crate) tags: Option<Arc<dyn SharedTags>>,
}

impl Registry {
    /// The images of an engine, by the names that they have there.
    pub fn new(images: Images) -> Self {
        Self::of(images, Backend::Images, false)
    }

    /// A registry of its own, beside the engine's images. It shares the blobs with them.
    pub fn of_repositories(images: Images) -> Self {
        Self::of(images, Backend::Repositories, false)
    }

    /// A registry that other hosts have too: all of them answer the same.
    pub fn of_swarm(images: Images, tags: Arc<dyn SharedTags>) -> Self {
        Self {
            tags: Some(tags),
            ..Self::of_repositories(images)
        }
    }

    /// The same registry, for nodes that keep here what was pushed to them.
    pub fn of_copies(images: Images) -> Self {
        Self::of(images, Backend::Repositories, true)
    }

    fn of(images: Images, backend: Backend, takes_copies: bool) -> Self {
        Self {
            images,
            backend,
            takes_copies,
            writers: Arc::new(Semaphore::new(MAX_WRITERS)),
            tags: None,
        }
    }

    /// Answers one request. A refusal is an answer too, with the specification's code for it.
    pub async fn answer<B>(&self, request: Request<B>, access: &dyn Access) -> Response
    where
        B: hyper::body::Body<Data = Bytes> + Send + Unpin + 'static,
        B::Error: Display,
    {
        let (head, body) = request.into_parts();
        let is_head = head.method == Method::HEAD;
        let query = Query::parse(head.uri.query().unwrap_or_default());
        let call = Call {
            method: head.method,
            domain: match self.backend {
                Backend::Images => query.get("ns").map(str::to_owned),
                Backend::Repositories => Some(OWN_REGISTRY.to_owned()),
            },
            headers: head.headers,
            query,
            access,
        };
        let body = Box::pin(body.into_data_stream().map_err(|error| error.to_string()));
        let answered = match Route::parse(head.uri.path()) {
            Some(route) => self.route(&call, route, body).await,
            None => Err(RegistryError::new(ErrorCode::NameInvalid, "no such path")
                .with_status(StatusCode::NOT_FOUND)),
        };
        let response = answered.unwrap_or_else(|error| {
            if error.status.is_server_error() {
                tracing::warn!(%error, "registry request failed");
            }
            error.response()
        });
        match is_head {
            // The headers stay, with the length that a GET would have.
            true => response.map(|_| Answer::new(StatusCode::OK).finish().into_body()),
            false => response,
        }
    }

    async fn route(
        &self,
        call: &Call<'_>,
        route: Route,
        body: Content,
    ) -> Result<Response, RegistryError> {
        let is_read = matches!(call.method, Method::GET | Method::HEAD);
        match (call.method.as_str(), route) {
            (_, Route::Greeting) if is_read => {
                Ok(Answer::json(StatusCode::OK, &serde_json::json!({})).finish())
            }
            (_, Route::Catalog) if is_read => self.catalog(call).await,
            (_, Route::Tags(name)) if is_read => self.tags(call, &name).await,
            (_, Route::Referrers(name, digest)) if is_read => {
                self.referrers(call, &name, &digest).await
            }
            (_, Route::Manifest(name, reference)) if is_read => {
                self.manifest(call, &name, &reference).await
            }
            (_, Route::Blob(name, digest)) if is_read => self.blob(call, &name, &digest).await,
            ("PUT", Route::Manifest(name, reference)) => {
                self.put_manifest(call, &name, &reference, body).await
            }
            ("DELETE", Route::Manifest(name, reference)) => {
                self.delete_manifest(call, &name, &reference).await
            }
            ("DELETE", Route::Blob(name, digest)) => self.delete_blob(call, &name, &digest).await,
            ("POST", Route::Uploads(name)) => self.begin_upload(call, &name, body).await,
            (_, Route::Upload(name, id)) => self.upload(call, &name, &id, body).await,
            (method, _) => Err(RegistryError::unsupported(&format!(
                "{method} of this path"
            ))),
        }
    }
}
