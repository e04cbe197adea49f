//! What is served: an engine's page, for one person or for a team.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use http::HeaderMap;
use skep_client::Client;

use crate::access::Access;
use crate::audit::Audit;
use crate::client_address::TrustedProxies;
use crate::identity::Visitor;
use crate::keys::LinkKeys;
use crate::login::SignIn;
use crate::newest_images::NewestImages;
use crate::roles::Role;
use crate::stack::CallerConfig;
use crate::team::Team;

/// So often it is looked at whether a session has come to its end.
const SESSION_CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// A page for an engine. Clones are the same one.
#[derive(Debug, Clone)]
pub struct Dashboard(pub(crate) Arc<State>);

#[derive(Debug)]
pub(crate) struct State {
    pub(crate) client: Client,
    pub(crate) access: Access,
    pub(crate) login: SignIn,
    pub(crate) config: CallerConfig,
    pub(crate) audit: Option<Audit>,
    pub(crate) proxies: TrustedProxies,
    pub(crate) newest: NewestImages,
}

/// The right to go on with what takes long.
#[derive(Debug, Clone)]
pub(crate) struct Session {
    pub(crate) dashboard: Dashboard,
    pub(crate) headers: HeaderMap,
    pub(crate) identity: Visitor,
    /// The role that it takes to go on; without, it ends with any change, so that the page learns of it.
    pub(crate) needed: Option<Role>,
}

impl Session {
    /// Waits until the visitor is nobody any more, or has not the right any longer.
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
            // A sign-in ends by its time too.
            let _ = tokio::time::timeout(SESSION_CHECK_INTERVAL, changes.changed()).await;
        }
    }
}

impl Dashboard {
    /// The page of one person, who comes by a link. `config` is the directory of the person's settings,
    /// whose credentials deployments use.
    pub fn of_one(client: Client, keys: Arc<LinkKeys>, config: std::path::PathBuf) -> Self {
        Self(Arc::new(State {
            client,
            access: Access::Link(keys),
            login: SignIn::default(),
            config: Some(config),
            audit: None,
            proxies: TrustedProxies::default(),
            newest: NewestImages::default(),
        }))
    }

    /// The page of a team on a manager.
    pub fn of_team(
        team: Arc<Team>,
        login: SignIn,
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

    /// Notes in the audit log what somebody did, in the past, and how it went.
    pub(crate) fn audit(&self, who: &str, from: IpAddr, what: &str, result: &str) {
        if let Some(audit) = &self.0.audit {
            audit.record(who, &from.to_string(), what, result);
        }
    }
}
