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
        let released: Option<Vec<_>> = route
            .middlewares
            .iter()
            .filter(|it| !was_ignored(it))
            .map(released_form)
            .collect();
        let (middlewares, target) = released.map_or((Vec::new(), Target::Disabled), |it| {
            (it, route.target.clone())
        });
        let extended =
            (middlewares != route.middlewares).then_some((route.middlewares, route.target));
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

/// Whether that release served its routes without it.
fn was_ignored(middleware: &Middleware) -> bool {
    matches!(
        middleware,
        Middleware::CircuitBreaker(_) | Middleware::ResponseLimit(_)
    )
}

/// None if that release cannot decode it, or would ask another auth service.
fn released_form(middleware: &Middleware) -> Option<Middleware> {
    let mut middleware = middleware.clone();
    match &mut middleware {
        Middleware::ClientCertificate(_) | Middleware::Respond { .. } | Middleware::When(..) => {
            return None;
        }
        Middleware::ForwardAuth { options, .. } if options.max_body_bytes.is_some() => return None,
        // It takes the host and port in the address as the backend's name.
        Middleware::ForwardAuth {
            address, options, ..
        } => {
            if let Some(backend) = options.backend.take() {
                let rest = address
                    .strip_prefix("http://")
                    .filter(|_| !backend.contains('/'))?;
                let path = rest.find(['/', '?']).map_or("", |at| &rest[at..]);
                *address = format!("http://{backend}{path}");
            }
        }
        _ => {}
    }
    Some(middleware)
}
