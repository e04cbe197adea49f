//! Authenticates requests, by a one-time link or by a user's session.

use std::sync::Arc;

use http::HeaderMap;
use skep_objects::api::role::Role;

use crate::identity::Identity;
use crate::keys::LinkKeys;
use crate::team::Team;

#[derive(Debug, Clone)]
pub enum Access {
    /// By a one-time link, with the permissions of the user who started the dashboard.
    Link(Arc<LinkKeys>),
    /// By name and password.
    Team(Arc<Team>),
}

impl Access {
    /// The user whose session the request carries.
    pub(crate) async fn identity(&self, headers: &HeaderMap) -> Option<Identity> {
        match self {
            Self::Link(keys) => keys.is_known(headers).then(|| Identity {
                name: String::new(),
                role: Role::Admin,
                stack: None,
            }),
            Self::Team(team) => team.identity(headers).await,
        }
    }
}
