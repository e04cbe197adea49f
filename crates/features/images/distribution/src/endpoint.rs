//! Answers the clients of the swarm's registry: authenticates them, and authorizes them by role.

use std::fmt::Display;
use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use http::{Method, Request, StatusCode, header};
use skep_async_trait::async_trait;
use skep_dashboard::{ApiAuth, Identity, LoginError};
use skep_node::SwarmNode;
use skep_objects::api::role::Role;
use skep_objects::reference::Reference;
use skep_registry::{Access, Action, ErrorCode, Registry, RegistryError, Response};

use crate::{RegistryReplicas, blob_deletion};

/// The registry with its access control.
#[derive(Debug)]
pub struct RegistryEndpoint {
    node: SwarmNode,
    registry: Registry,
    auth: ApiAuth,
    replicas: Arc<RegistryReplicas>,
}

impl RegistryEndpoint {
    /// `replicas` is notified of each push and deletion.
    #[must_use]
    pub fn new(
        node: SwarmNode,
        registry: Registry,
        auth: ApiAuth,
        replicas: Arc<RegistryReplicas>,
    ) -> Self {
        Self {
            node,
            registry,
            auth,
            replicas,
        }
    }

    /// Whether it is a node that has not been removed.
    fn is_of_swarm(&self, node: Option<&str>) -> bool {
        let Some(id) = node else {
            return false;
        };
        self.node.view().is_ok_and(|view| view.node(id).is_some())
    }

    /// `node` is the id in the client's certificate, if it has one of the swarm.
    pub async fn answer<B>(&self, request: Request<B>, from: IpAddr, node: Option<&str>) -> Response
    where
        B: hyper::body::Body<Data = Bytes> + Send + Unpin + 'static,
        B::Error: Display,
    {
        let identity = match self.auth.authenticate(request.headers(), from).await {
            Ok(Some(identity)) => Some(identity),
            // A node of the swarm needs no password to read.
            Ok(None) if self.is_of_swarm(node) => None,
            Ok(None) => return unauthorized("log in first").response(),
            Err(LoginError::Managers(error)) => {
                return RegistryError::new(ErrorCode::Unknown, error.message)
                    .with_status(StatusCode::SERVICE_UNAVAILABLE)
                    .response();
            }
            Err(error @ LoginError::TooManyTries(_)) => {
                return RegistryError::new(ErrorCode::TooManyRequests, error.to_string())
                    .response();
            }
            Err(error) => return unauthorized(&error.to_string()).response(),
        };
        let (method, path) = (request.method(), request.uri().path());
        let blob = blob_deletion::is_asked(method, path).then(|| path.to_owned());
        let changes_manifest =
            matches!(*method, Method::PUT | Method::DELETE) && path.contains("/manifests/");
        let change = (changes_manifest || blob.is_some()).then(|| format!("{method} {path}"));
        let response = self
            .registry
            .answer(request, &Rights(identity.as_ref()))
            .await;
        if changes_manifest {
            self.replicas.wake();
        }
        if let Some(change) = change {
            let status = response.status().as_u16();
            let user = identity.map(|identity| identity.name).unwrap_or_default();
            tracing::info!(user, peer = %from, what = change, http.status = status, "registry was changed");
        }
        // For a valid path, the registry gives these answers only after it has checked the client's role.
        if let (Some(path), StatusCode::ACCEPTED | StatusCode::NOT_FOUND) =
            (blob, response.status())
        {
            // It must be completed even if the client disconnects.
            let (node, client) = (self.node.clone(), self.replicas.client.another());
            let forwarding =
                skep_async::spawn(
                    async move { blob_deletion::forward(&node, &client, &path).await },
                );
            return match forwarding
                .await
                .unwrap_or_else(|it| Err(RegistryError::new(ErrorCode::Unknown, it.to_string())))
            {
                Ok(true) => skep_registry::accepted(),
                Ok(false) => response,
                Err(error) => error.response(),
            };
        }

        response
    }
}

/// The header makes clients send their credentials.
fn unauthorized(why: &str) -> RegistryError {
    RegistryError::new(ErrorCode::Unauthorized, why)
        .with_header(header::WWW_AUTHENTICATE, "Basic realm=\"skep\"")
}

/// The permissions of a user, by role. `None` is a node of the swarm, which may only read.
struct Rights<'a>(Option<&'a Identity>);

#[async_trait]
impl Access for Rights<'_> {
    async fn check(&self, action: Action, _: Option<&Reference>) -> Result<(), RegistryError> {
        let needed = match action {
            Action::Pull | Action::List => Role::Viewer,
            Action::Push | Action::Delete => Role::Operator,
        };
        let Some(Identity { name, role, .. }) = self.0 else {
            return match needed {
                Role::Viewer => Ok(()),
                _ => Err(unauthorized("log in to push")),
            };
        };
        match *role >= needed {
            true => Ok(()),
            false => Err(RegistryError::denied(format!(
                "{name} has the {role} role, and pushing requires the operator role"
            ))),
        }
    }
}
