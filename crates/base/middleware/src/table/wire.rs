//! Reads a route from JSON. A leader of 0.3.0 sends some routes as disabled, with their real content in `extended`.

use serde::Deserialize;

use super::{Middleware, Route, Rule, Target};

#[derive(Deserialize)]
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
    #[serde(default)]
    extended: Option<(Vec<Middleware>, Target)>,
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
