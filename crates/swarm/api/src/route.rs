//! A route that a feature adds to the API.

use futures::future::BoxFuture;
use skep_objects::api::role::Role;
use skep_objects::api::route::{AuditInput, RoutePolicy};

use crate::call::Response;
use crate::daemon::Call;
use crate::error::Result;

/// Its second argument is what the route's `*` or `**` has matched.
pub type Handler = fn(Call, &str) -> BoxFuture<'_, Result<Response>>;

#[derive(Debug, Clone, Copy)]
pub struct Route {
    pub policy: RoutePolicy,
    pub handler: Handler,
    /// Whether it is served before this node has reached its swarm.
    pub is_early: bool,
}

impl Route {
    /// A route that changes nothing. `name` is a method and a path, such as `GET services/*/runs`.
    pub const fn unaudited(name: &'static str, role: Role, handler: Handler) -> Self {
        let policy = RoutePolicy {
            name,
            role,
            audit: None,
            audits_body: false,
            operation: "",
        };
        Self {
            policy,
            handler,
            is_early: false,
        }
    }

    /// `text` describes a request in the past tense.
    pub const fn audited(
        name: &'static str,
        role: Role,
        text: fn(&AuditInput<'_>) -> String,
        handler: Handler,
    ) -> Self {
        let mut route = Self::unaudited(name, role, handler);
        route.policy.audit = Some(text);
        route
    }

    /// Sets [`Route::is_early`].
    pub const fn early(mut self) -> Self {
        self.is_early = true;
        self
    }

    /// Sets [`RoutePolicy::audits_body`].
    pub const fn with_body(mut self) -> Self {
        self.policy.audits_body = true;
        self
    }

    /// Sets [`RoutePolicy::operation`].
    pub const fn operation(mut self, text: &'static str) -> Self {
        self.policy.operation = text;
        self
    }
}
