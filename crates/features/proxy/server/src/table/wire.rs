//! A route as JSON. To release be4ad317, a route with a middleware that it lacks appears disabled: it must neither
//! serve the route unprotected nor fail to decode the table.

use serde::{Deserialize, Serialize};

use super::{Middleware, Route, Rule, Target};

#[derive(Serialize, Deserialize)]
pub(super) struct WireRoute {
    name: String,
    port: u16,
    has_tls: bool,
    rule: Rule,
    priority: u64,
    #[serde(default, rename = "steps")]
    middlewares: Vec<Middleware>,
    target: Target,
    /// Replaces `middlewares` and `target`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    extended: Option<(Vec<Middleware>, Target)>,
}

impl From<Route> for WireRoute {
    fn from(route: Route) -> Self {
        let (middlewares, target, extended) =
            match route.middlewares.iter().any(Middleware::is_extension) {
                true => (
                    Vec::new(),
                    Target::Disabled,
                    Some((route.middlewares, route.target)),
                ),
                false if route.middlewares.iter().any(Middleware::was_ignored) => (
                    route
                        .middlewares
                        .iter()
                        .filter(|it| !it.was_ignored())
                        .cloned()
                        .collect(),
                    route.target.clone(),
                    Some((route.middlewares, route.target)),
                ),
                false => (route.middlewares, route.target, None),
            };
        Self {
            name: route.name,
            port: route.port,
            has_tls: route.has_tls,
            rule: route.rule,
            priority: route.priority,
            middlewares,
            target,
            extended,
        }
    }
}

impl From<WireRoute> for Route {
    fn from(wire: WireRoute) -> Self {
        let (middlewares, target) = wire.extended.unwrap_or((wire.middlewares, wire.target));
        Self {
            name: wire.name,
            port: wire.port,
            has_tls: wire.has_tls,
            rule: wire.rule,
            priority: wire.priority,
            middlewares,
            target,
        }
    }
}
