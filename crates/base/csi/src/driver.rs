//! A client for a CSI driver: calls over its socket, each with a timeout.

use std::io;
use std::path::Path;

use http::Uri;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::UnixStream;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request};

use crate::call::Call;
use crate::messages::{
    Expansion, GetPluginCapabilitiesRequest, GetPluginInfoRequest, PluginService,
};

/// Why a call to a driver failed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{call}: {text}")]
pub struct CsiError {
    /// The name of the call.
    pub call: &'static str,
    pub code: Code,
    /// The driver's error message, or the reason why it did not respond.
    pub text: String,
}

impl CsiError {
    /// Whether nothing has happened and the same request will fail again. After all other errors the work may have been
    /// done, in part or as a whole.
    #[must_use]
    pub fn is_final(&self) -> bool {
        matches!(
            self.code,
            Code::InvalidArgument
                | Code::NotFound
                | Code::AlreadyExists
                | Code::OutOfRange
                | Code::Unimplemented
                | Code::PermissionDenied
                | Code::Unauthenticated
        )
    }

    /// Whether the driver does not answer at all.
    #[must_use]
    pub fn is_unreachable(&self) -> bool {
        self.code == Code::Unavailable
    }
}

/// The driver's name, and its capabilities besides the node service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DriverParts {
    pub name: String,
    pub version: String,
    /// Whether it says that it can create or attach volumes.
    pub has_controller: bool,
    /// Its volumes may be inaccessible from some nodes.
    pub has_topology: bool,
    pub expansion: Expansion,
}

/// A client for a driver. It connects when it is first needed, and again after a failure. Clones share the connection.
#[derive(Clone, Debug)]
pub struct Driver {
    channel: Channel,
}

impl Driver {
    /// The driver that listens at a unix socket.
    #[must_use]
    pub fn at(socket: &Path) -> Self {
        let socket = socket.to_owned();
        Self::over(move || UnixStream::connect(socket.clone()))
    }

    /// A client that connects with `dial`.
    pub fn over<D, F, I>(dial: D) -> Self
    where
        D: Fn() -> F + Clone + Send + Sync + 'static,
        F: Future<Output = io::Result<I>> + Send + 'static,
        I: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let connector = tower::service_fn(move |_: Uri| {
            let dialled = dial();
            async move { dialled.await.map(TokioIo::new) }
        });
        let channel =
            Endpoint::from_static("http://localhost").connect_with_connector_lazy(connector);
        Self { channel }
    }

    /// Makes a call. All calls are idempotent.
    pub async fn call<Q: Call>(&self, request: Q) -> Result<Q::Answer, CsiError> {
        let mut client = skep_grpc::Client::new(self.channel.clone());
        let mut request = Request::new(request);
        request.set_timeout(Q::TIMEOUT);
        let answered = client.unary(Q::PATH, request);
        let failed = |code, text: String| CsiError {
            call: Q::NAME,
            code,
            text,
        };
        match tokio::time::timeout(Q::TIMEOUT, answered).await {
            Ok(Ok(answer)) => Ok(answer.into_inner()),
            Ok(Err(status)) => Err(failed(status.code(), status.message().to_owned())),
            Err(_) => Err(failed(
                Code::DeadlineExceeded,
                format!("no response within {} seconds", Q::TIMEOUT.as_secs()),
            )),
        }
    }

    /// Queries the driver's name and capabilities.
    pub async fn identify(&self) -> Result<DriverParts, CsiError> {
        let info = self.call(GetPluginInfoRequest {}).await?;
        let capabilities = self.call(GetPluginCapabilitiesRequest {}).await?;
        let has = |wanted: PluginService| {
            let mut services = capabilities.capabilities.iter().filter_map(|c| c.service);
            services.any(|service| service.r#type == wanted as i32)
        };
        let expands = |wanted: &Expansion| {
            let mut kinds = capabilities
                .capabilities
                .iter()
                .filter_map(|c| c.volume_expansion);
            kinds.any(|kind| kind.r#type == *wanted as i32)
        };
        Ok(DriverParts {
            name: info.name,
            version: info.vendor_version,
            has_controller: has(PluginService::Controller),
            has_topology: has(PluginService::AccessibilityConstraints),
            expansion: [Expansion::Online, Expansion::Offline]
                .into_iter()
                .find(expands)
                .unwrap_or_default(),
        })
    }
}
