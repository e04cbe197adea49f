//! The dashboard of a team, on managers that are configured to serve it.
//!
//! It is served as soon as this node is a manager, and beyond this host only once a user exists.
//! Its API requests stay inside this process.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use skep_client::Io;
use skep_dashboard::oidc::{OidcError, Provider};
use skep_dashboard::{AUDIT_FILE, Audit, Dashboard, Login, Team, TrustedProxies};
use skep_image::Proxies;
use skep_node::SwarmNode;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::https::{self, Security};
use super::tls::TlsError;
use crate::http::{Api, server};
use crate::settings::config::{Config, DashboardConfig, ProviderConfig};

/// How often a node checks whether it has become a manager, or has users.
const ROLE_CHECK_PERIOD: Duration = Duration::from_secs(2);

/// Where the reverse proxy reaches a dashboard with a domain. The proxy outlives the daemon, so the port is privileged:
/// no other user of the host may take it over and receive passwords.
pub(super) const PROXY_BACKEND: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 290);

/// Why there can be no dashboard.
#[derive(Debug, thiserror::Error)]
pub enum DashboardError {
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error("listen on {0}: {1}")]
    Listen(SocketAddr, io::Error),
    /// A file of its own.
    #[error("{0}: {1}")]
    File(String, io::Error),
    /// The provider's settings.
    #[error(transparent)]
    Provider(#[from] OidcError),
}

/// Serves it in the background until `stop`, if the settings ask for it.
pub async fn spawn(
    config: &Config,
    api: &Arc<Api>,
    node: &SwarmNode,
    stop: CancellationToken,
) -> Result<(), DashboardError> {
    let Some(settings) = config.dashboard.clone() else {
        return Ok(());
    };
    let address = settings.address;
    // What cannot be served is reported now.
    drop(listen(address).await?);
    let has_domain = settings.domain.is_some();
    if has_domain {
        drop(listen(PROXY_BACKEND).await?);
    }
    let security = security(&settings, config, node)?;
    let proxies = &config.engine.registries.proxies;
    let provider = settings.provider.as_ref();
    let provider = provider
        .map(|settings| provider_of(settings, proxies))
        .transpose()?;
    let path = config.engine.data_root.join(AUDIT_FILE);
    let audit = Audit::open(&path)
        .map_err(|error| DashboardError::File(path.display().to_string(), error))?;
    let client = server::client(api);
    let team = Arc::new(Team::new(client));
    let sign_in = Login::new(provider, has_domain || !matches!(security, Security::None));
    let proxies = TrustedProxies::new(settings.proxies);
    let dashboard = Dashboard::of_team(team.clone(), sign_in, Some(audit), proxies);
    let api = api.clone();
    skep_async::spawn(stop.run_until_cancelled_owned(async move {
        await_manager_and_users(&api, &team, address, has_domain).await;
        let serve_proxy = async {
            if has_domain {
                keep_serving(PROXY_BACKEND, &dashboard, &Security::None).await;
            }
        };
        tokio::join!(
            serve_proxy,
            keep_serving(address, &dashboard, &security),
            team.follow_changes()
        )
    }));
    Ok(())
}

/// Serves it again when listening has failed.
async fn keep_serving(address: SocketAddr, dashboard: &Dashboard, security: &Security) {
    loop {
        match listen(address).await {
            Ok(listener) => serve(listener, dashboard, security).await,
            Err(error) => {
                tracing::error!(%error, "starting the dashboard failed, retrying")
            }
        }
        tokio::time::sleep(ROLE_CHECK_PERIOD).await;
    }
}

async fn listen(address: SocketAddr) -> Result<TcpListener, DashboardError> {
    let listener = https::listen(address).await;
    listener.map_err(|error| DashboardError::Listen(address, error))
}

fn security(
    settings: &DashboardConfig,
    config: &Config,
    node: &SwarmNode,
) -> Result<Security, DashboardError> {
    Ok(match settings.certificate.clone() {
        Some(files) => Security::of_files(files, &config.tls)?,
        None if settings.address.ip().is_loopback() => Security::None,
        None => Security::Node {
            node: node.clone(),
            address: settings.address,
            knows_nodes: false,
        },
    })
}

fn provider_of(settings: &ProviderConfig, proxies: &Proxies) -> Result<Provider, DashboardError> {
    let read = |path: &Path| {
        std::fs::read_to_string(path)
            .map(|text| text.trim().to_owned())
            .map_err(|error| DashboardError::File(path.display().to_string(), error))
    };
    let secret = settings.secret.as_deref().map(read).transpose()?;
    let issuer = &settings.issuer;
    let proxy = proxies
        .rule()
        .map_err(|error| OidcError::Settings(issuer.clone(), error.to_string()))?;
    Ok(Provider::new(
        issuer,
        &settings.client,
        secret,
        Some(proxy),
    )?)
}

/// Waits until this node is a manager, and until it has a user, if other hosts can connect.
async fn await_manager_and_users(api: &Api, team: &Team, address: SocketAddr, has_domain: bool) {
    let is_local = address.ip().is_loopback() && !has_domain;
    let mut is_logged = false;
    loop {
        if api.manager().is_ok() {
            if is_local || team.users().await.is_ok_and(|all| !all.is_empty()) {
                return;
            }
            if !is_logged {
                tracing::error!(
                    addr = %address,
                    "dashboard is not served, because it has no users. Add one with 'skep dashboard user add \
                     --role admin NAME'"
                );
                is_logged = true;
            }
        }
        tokio::time::sleep(ROLE_CHECK_PERIOD).await;
    }
}

async fn serve(listener: TcpListener, dashboard: &Dashboard, security: &Security) {
    if let Ok(address) = listener.local_addr() {
        let scheme = security.scheme();
        tracing::info!(addr = %format_args!("{scheme}://{address}/"), "dashboard is served");
    }
    let dashboard = dashboard.clone();
    let answer = move |io: Box<dyn Io>, client: https::Client| {
        dashboard.clone().connection(io, client.address)
    };
    security.serve(listener, answer).await;
}
