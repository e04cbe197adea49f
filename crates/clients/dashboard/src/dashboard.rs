//! The state of a dashboard, which serves either a single local user or a team.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use http::HeaderMap;
use skep_client::Client;
use skep_objects::api::role::Role;

use crate::access::Access;
use crate::audit::Audit;
use crate::client_address::TrustedProxies;
use crate::identity::Identity;
use crate::keys::LinkKeys;
use crate::login::Login;
use crate::newest_images::NewestImages;
use crate::stack::CallerConfig;
use crate::team::Team;

/// How often a session is checked for expiry.
const SESSION_CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// The dashboard of one engine. Clones share their state.
#[derive(Debug, Clone)]
pub struct Dashboard(pub(crate) Arc<State>);

#[derive(Debug)]
pub(crate) struct State {
    pub(crate) client: Client,
    pub(crate) access: Access,
    pub(crate) login: Login,
    pub(crate) config: CallerConfig,
    pub(crate) audit: Option<Audit>,
    pub(crate) proxies: TrustedProxies,
    pub(crate) newest: NewestImages,
}

/// The authorization of a long-running request, such as a stream or a terminal.
#[derive(Debug, Clone)]
pub(crate) struct Session {
    pub(crate) dashboard: Dashboard,
    pub(crate) headers: HeaderMap,
    pub(crate) identity: Identity,
    /// The role required to continue. With `None`, any change of the user ends it, which notifies the page.
    pub(crate) needed: Option<Role>,
}

impl Session {
    /// Waits until the session is no longer valid, or the user has lost the required role.
    pub(crate) async fn ended(&self) {
        let Access::Team(team) = &self.dashboard.0.access else {
            return std::future::pending().await;
        };
        let mut changes = team.changes();
        while let Some(identity) = team.identity(&self.headers).await
            && match self.needed {
                Some(role) => identity.role >= role,
                None => identity == self.identity,
            }
        {
            // Sessions also expire.
            let _ = tokio::time::timeout(SESSION_CHECK_INTERVAL, changes.changed()).await;
        }
    }
}

impl Dashboard {
    /// A dashboard for a single user, who authenticates with a link. Deployments use the credentials in the user's
    /// `config` directory.
    pub fn of_one(client: Client, keys: Arc<LinkKeys>, config: std::path::PathBuf) -> Self {
        Self(Arc::new(State {
            client,
            access: Access::Link(keys),
            login: Login::default(),
            config: Some(config),
            audit: None,
            proxies: TrustedProxies::default(),
            newest: NewestImages::default(),
        }))
    }

    /// The page of a team on a manager.
    pub fn of_team(
        team: Arc<Team>,
        login: Login,
        audit: Option<Audit>,
        proxies: TrustedProxies,
    ) -> Self {
        Self(Arc::new(State {
            client: team.client.another(),
            access: Access::Team(team),
            login,
            config: None,
            audit,
            proxies,
            newest: NewestImages::default(),
        }))
    }

    /// Records an action, described in the past tense, and its outcome in the audit log.
    pub(crate) fn audit(&self, who: &str, from: IpAddr, what: &str, result: &str) {
        if let Some(audit) = &self.0.audit {
            tracing::info!(
                user = who,
                peer = from.to_string(),
                what,
                result,
                "dashboard request"
            );
            audit.record(who, &from.to_string(), what, result);
        }
    }
}
