//! Authorization of calls. [`AuthorizeLayer`] runs before every service of a manager. It refuses
//! calls that [`methods`] does not allow, and adds the [`Caller`] to the others.

mod node_response;

use std::sync::Arc;

use http::{HeaderMap, Request, Response};
use skep_objects::swarmkit::NodeRole;
use tonic::Status;
use tonic::body::Body;
use tower::Layer;
use tower_service::Service;

use crate::forward::CallOrigin;
use crate::identity::certificate::{ou_of_role, role_of_ou};
use crate::methods::{self, AllowedCallers};
use crate::middleware::{Middleware, ResponseFuture, WithMiddleware};
use crate::peer::{Peer, PeerCertificate};
use node_response::NodeResponse;

/// What the authorization needs to know about the cluster.
pub trait ClusterTrust: Send + Sync + 'static {
    fn cluster_id(&self) -> String;
    fn node_id(&self) -> String;
    /// Whether the node's certificate was withdrawn (Cluster.blacklisted_certificates).
    fn is_blacklisted(&self, node_id: &str) -> bool;
    /// The `ip:port` that this manager advertises. Calls from this process come from there.
    fn advertise_addr(&self) -> Option<String> {
        None
    }
}

/// The authorized caller of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// Empty for a node without a certificate.
    pub node_id: String,
    /// None for a node without a certificate.
    pub role: Option<NodeRole>,
    /// The `ip:port` from which the call came to the first manager.
    pub remote_addr: Option<String>,
    /// The manager that forwarded the call.
    pub forwarded_by: Option<String>,
    /// Whether the call came from inside this process.
    pub is_local: bool,
}

/// Authorizes a call. Returns its caller, or refuses.
pub fn authorize(
    path: &str,
    peer: &Peer,
    headers: &HeaderMap,
    trust: &dyn ClusterTrust,
) -> Result<Caller, Status> {
    let Some(method) = methods::find(path) else {
        return Err(Status::unimplemented(format!("unknown method {path}")));
    };
    let remote_addr = peer.remote_addr.map(|a| a.to_string());
    if peer.is_local {
        return Ok(Caller {
            node_id: trust.node_id(),
            role: Some(NodeRole::Manager),
            remote_addr: trust.advertise_addr(),
            forwarded_by: None,
            is_local: true,
        });
    }
    let direct = trusted(peer.certificate.as_ref(), trust);
    let Some(forwarded) = CallOrigin::read(headers) else {
        let caller = caller(direct, remote_addr, None);
        return check(method.allowed, caller);
    };
    let Some(by) = direct.filter(|c| c.role == NodeRole::Manager) else {
        return Err(Status::permission_denied(
            "unauthorized forwarder: not a manager of this swarm",
        ));
    };
    let certificate = forwarded
        .certificate()
        .filter(|c| trusted(Some(c), trust).is_some());
    let caller = caller(
        certificate.as_ref(),
        forwarded.remote_addr.or(remote_addr),
        Some(by.node_id.clone()),
    );
    check(method.allowed, caller)
}

/// Returns the certificate if it belongs to this cluster and was not withdrawn.
fn trusted<'a>(
    certificate: Option<&'a PeerCertificate>,
    trust: &dyn ClusterTrust,
) -> Option<&'a PeerCertificate> {
    certificate.filter(|c| c.cluster_id == trust.cluster_id() && !trust.is_blacklisted(&c.node_id))
}

fn caller(
    certificate: Option<&PeerCertificate>,
    remote_addr: Option<String>,
    forwarded_by: Option<String>,
) -> Caller {
    Caller {
        node_id: certificate.map(|c| c.node_id.clone()).unwrap_or_default(),
        role: certificate.map(|c| c.role),
        remote_addr,
        forwarded_by,
        is_local: false,
    }
}

fn check(allowed: AllowedCallers, caller: Caller) -> Result<Caller, Status> {
    let is_allowed = match allowed {
        AllowedCallers::Anyone => true,
        AllowedCallers::Members => caller.role.is_some(),
        AllowedCallers::Managers => caller.role == Some(NodeRole::Manager),
    };
    if is_allowed {
        return Ok(caller);
    }
    let wanted = match allowed {
        AllowedCallers::Anyone | AllowedCallers::Members => "swarm-manager swarm-worker",
        AllowedCallers::Managers => "swarm-manager",
    };
    Err(Status::permission_denied(format!(
        "unauthorized peer role, expecting: [{wanted}]"
    )))
}

impl CallOrigin {
    fn certificate(&self) -> Option<PeerCertificate> {
        let role = self.ou.iter().find_map(|ou| role_of_ou(ou))?;
        Some(PeerCertificate {
            node_id: self.cn.clone(),
            role,
            cluster_id: self.org.clone(),
        })
    }

    /// Describes the peer whose call this manager forwards.
    pub(crate) fn of(peer: &Peer) -> Self {
        let certificate = peer.certificate.as_ref();
        Self {
            cn: certificate.map(|c| c.node_id.clone()).unwrap_or_default(),
            org: certificate
                .map(|c| c.cluster_id.clone())
                .unwrap_or_default(),
            ou: certificate
                .map(|c| ou_of_role(c.role).to_owned())
                .into_iter()
                .collect(),
            remote_addr: peer.remote_addr.map(|a| a.to_string()),
        }
    }
}

/// Adds authorization to a server's services.
#[derive(Clone)]
pub struct AuthorizeLayer {
    trust: Arc<dyn ClusterTrust>,
}

impl std::fmt::Debug for AuthorizeLayer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("AuthorizeLayer")
    }
}

impl AuthorizeLayer {
    /// Creates the layer for `tonic::transport::Server::layer`.
    pub fn new(trust: Arc<dyn ClusterTrust>) -> Self {
        Self { trust }
    }
}

impl<S> Layer<S> for AuthorizeLayer {
    type Service = WithMiddleware<Self, S>;

    fn layer(&self, service: S) -> Self::Service {
        WithMiddleware {
            middleware: self.clone(),
            service,
        }
    }
}

impl Middleware for AuthorizeLayer {
    fn handle<S>(&self, mut request: Request<Body>, service: &mut S) -> ResponseFuture<S::Error>
    where
        S: Service<Request<Body>, Response = Response<Body>> + Clone + Send + 'static,
        S::Future: Send + 'static,
        S::Error: Send + 'static,
    {
        let peer = Peer::of(&request);
        let path = request.uri().path();
        let caller = match authorize(path, &peer, request.headers(), &*self.trust) {
            Ok(caller) => caller,
            Err(status) => return Box::pin(std::future::ready(Ok(status.into_http()))),
        };
        let is_other_node = !caller.is_local && !caller.node_id.is_empty();
        let guard = is_other_node.then(|| (Arc::clone(&self.trust), caller.node_id.clone()));
        request.extensions_mut().insert(caller);
        let answer = service.call(request);
        Box::pin(async move {
            let answer = answer.await?;
            Ok(match guard {
                Some((trust, node)) => answer.map(|body| NodeResponse::body(body, trust, node)),
                None => answer,
            })
        })
    }
}

/// Returns the caller that the layer added to a request.
pub fn caller_of<T>(request: &tonic::Request<T>) -> Result<Caller, Status> {
    let caller = request.extensions().get::<Caller>().cloned();
    caller.ok_or_else(|| Status::permission_denied("request carries no identity"))
}

#[cfg(test)]
mod tests;
