//! The routes of the Engine API, and the role that each needs. Features declare their own. Any other route is refused.
//!
//! The notation is that of [`skep_objects::api::route::capture`]. Names of images, plugins and links have slashes, so they are `**`.

use std::sync::OnceLock;

use http::Method;
use skep_objects::api::role::Role;
use skep_objects::api::route::RoutePolicy;

use crate::request_path::RequestPath;

/// It changes nothing, and is a POST only because it has a body.
pub(crate) const PLAN: &str = "POST services/plan";

const VIEWER: &[&str] = &[
    "GET _ping",
    "HEAD _ping",
    "GET version",
    "GET info",
    "GET events",
    "GET system/df",
    "GET system/figures",
    "GET swarm/tasks",
    "GET swarm/doctor",
    "GET swarm/references",
    "GET nodes",
    "GET nodes/*",
    "GET services",
    "GET services/*",
    "GET services/*/logs",
    PLAN,
    "GET tasks",
    "GET tasks/*",
    "GET tasks/*/logs",
    "GET networks",
    "GET networks/*",
    "GET volumes",
    "GET volumes/*",
    "GET secrets",
    "GET secrets/*",
    "GET configs",
    "GET configs/*",
    "GET images/json",
    "GET images/**/json",
    "GET images/**/history",
    "GET containers/json",
    "GET containers/**/json",
    "GET containers/**/top",
    "GET containers/**/stats",
    "GET containers/**/logs",
];

const OPERATOR: &[&str] = &[
    "POST services/create",
    "POST services/*/update",
    "POST services/*/rebalance",
    "GET services/*/forward",
    "POST services/*/forward",
    "DELETE services/*",
    "POST containers/create",
    "POST containers/prune",
    "DELETE containers/**",
    "GET containers/**/archive",
    "GET containers/**/changes",
    "GET containers/**/export",
    "GET containers/**/files",
    "GET containers/**/attach/ws",
    "HEAD containers/**/archive",
    "PUT containers/**/archive",
    "POST containers/**/start",
    "POST containers/**/stop",
    "POST containers/**/restart",
    "POST containers/**/kill",
    "POST containers/**/pause",
    "POST containers/**/unpause",
    "POST containers/**/rename",
    "POST containers/**/resize",
    "POST containers/**/update",
    "POST containers/**/wait",
    "POST containers/**/attach",
    "POST containers/**/exec",
    "POST containers/**/forward",
    "* containers/*/checkpoints",
    "GET exec/*/json",
    "POST exec/*/start",
    "POST exec/*/resize",
    "POST images/create",
    "POST images/load",
    "POST images/prune",
    "POST images/**/push",
    "POST images/**/tag",
    "DELETE images/**",
    "POST build",
    "POST build/prune",
    "POST build/cancel",
    "POST session",
    "POST grpc",
    "POST networks/create",
    "POST networks/prune",
    "POST networks/*/connect",
    "POST networks/*/disconnect",
    "DELETE networks/*",
    "POST volumes/create",
    "POST volumes/prune",
    "PUT volumes/*",
    "DELETE volumes/*",
    "POST secrets/create",
    "POST secrets/*/update",
    "DELETE secrets/*",
    "POST configs/create",
    "POST configs/*/update",
    "DELETE configs/*",
];

const ADMINISTRATOR: &[&str] = &[
    "POST auth",
    "GET system/audit",
    "POST system/dump",
    "GET swarm",
    "GET swarm/firewall",
    "GET swarm/session",
    "GET swarm/unlockkey",
    "POST swarm/init",
    "POST swarm/join",
    "POST swarm/leave",
    "POST swarm/move",
    "POST swarm/update",
    "POST swarm/backup",
    "POST swarm/restore",
    "POST swarm/unlock",
    "POST nodes/*/update",
    "DELETE nodes/*",
    "GET images/search",
    "GET images/get",
    "GET images/**/get",
    "GET images/**/attestations",
    "POST commit",
    "GET plugins",
    "GET plugins/privileges",
    "GET plugins/**/json",
    "POST plugins/pull",
    "POST plugins/create",
    "POST plugins/**/enable",
    "POST plugins/**/disable",
    "POST plugins/**/set",
    "POST plugins/**/upgrade",
    "POST plugins/**/push",
    "DELETE plugins/**",
];

/// These have password hashes and the signing key. Administrators manage users at `/people`.
const FORBIDDEN: &[&str] = &[
    "GET dashboard/configs",
    "POST dashboard/configs/create",
    "POST dashboard/configs/*/update",
    "DELETE dashboard/configs/*",
];

/// Leads to the engine of another node. The route behind it decides.
pub(crate) const OTHER_NODE: &str = "* nodes/*/engine/**";

static FEATURE_ROUTES: OnceLock<Vec<RoutePolicy>> = OnceLock::new();

/// Adds the routes of the program's features, for all dashboards of this process.
pub fn set_feature_routes(routes: impl Iterator<Item = RoutePolicy>) {
    FEATURE_ROUTES.get_or_init(|| routes.collect());
}

fn feature_routes() -> impl Iterator<Item = &'static RoutePolicy> {
    FEATURE_ROUTES.get().into_iter().flatten()
}

/// All routes with their roles, the strictest first: of two that match a path, that one counts.
pub(crate) fn all() -> impl Iterator<Item = (&'static str, Option<Role>)> {
    let lists = [
        (FORBIDDEN, None),
        (ADMINISTRATOR, Some(Role::Admin)),
        (OPERATOR, Some(Role::Operator)),
        (VIEWER, Some(Role::Viewer)),
    ];
    lists.into_iter().flat_map(|(routes, role)| {
        let of_features = feature_routes()
            .filter(move |it| Some(it.role) == role)
            .map(|it| it.name);
        routes
            .iter()
            .copied()
            .chain(of_features)
            .map(move |it| (it, role))
    })
}

/// A request that some role may send to the engine.
#[derive(Debug)]
pub(crate) struct EngineRoute {
    /// As the lists have it, such as `POST configs/*/update`.
    pub(crate) name: &'static str,
    pub(crate) role: Role,
    /// Set for a route of a feature.
    pub(crate) policy: Option<&'static RoutePolicy>,
}

impl EngineRoute {
    pub(crate) fn find(method: &Method, path: &RequestPath) -> Option<Self> {
        let is_remote = path.matches(method, OTHER_NODE);
        let path = path.skip(if is_remote { 3 } else { 0 });
        let (name, role) = all().find(|(route, _)| path.matches(method, route))?;
        let policy = feature_routes().find(|it| it.name == name);
        let mut route = Self {
            name,
            role: role?,
            policy,
        };
        // The other node may run a version that shows the dashboard's users among its configs.
        if is_remote && matches!(route.kind(), "configs" | "secrets") {
            route.role = Role::Admin;
        }
        Some(route)
    }

    /// The first segment, such as `configs`.
    pub(crate) fn kind(&self) -> &'static str {
        self.name.split([' ', '/']).nth(1).unwrap_or_default()
    }

    /// The protocol to which a POST may upgrade its connection.
    pub(crate) fn upgrade_protocol(&self) -> &'static str {
        match self.name {
            "POST grpc" | "POST session" => "h2c",
            _ => "tcp",
        }
    }

    /// Whether the path names an object.
    pub(crate) fn has_object(&self) -> bool {
        self.name.contains("/*")
    }

    /// Whether the body is the JSON of an object to create or update, or is needed for the audit log.
    pub(crate) fn has_spec(&self) -> bool {
        let is_write = self.name.ends_with("/create") || self.name.ends_with("/update");
        (is_write && !matches!(self.kind(), "images" | "plugins"))
            || self.policy.is_some_and(|it| it.audits_body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use skep_objects::api::role::Role::{Admin, Operator, Viewer};

    #[test]
    fn each_role_may_do_what_its_name_says() {
        for (method, path, role) in [
            (Method::GET, "services", Some(Viewer)),
            (Method::GET, "services/web/logs", Some(Viewer)),
            (Method::GET, "containers/c/json", Some(Viewer)),
            (Method::GET, "containers/c/archive", Some(Operator)),
            (Method::GET, "containers/c/changes", Some(Operator)),
            (Method::GET, "containers/c/json/archive", Some(Operator)),
            (Method::GET, "containers/c/attach/ws", Some(Operator)),
            (Method::GET, "images/a/b:1/json", Some(Viewer)),
            (Method::GET, "images/x/get", Some(Admin)),
            (Method::GET, "images/x/json/get", Some(Admin)),
            (Method::GET, "swarm", Some(Admin)),
            (Method::GET, "swarm/unlockkey", Some(Admin)),
            (Method::POST, "swarm/backup", Some(Admin)),
            (Method::POST, "services/web/update", Some(Operator)),
            (Method::POST, "services/plan", Some(Viewer)),
            (Method::POST, "services/plan/update", Some(Operator)),
            (Method::POST, "nodes/n/update", Some(Admin)),
            (Method::DELETE, "nodes/n", Some(Admin)),
            (Method::POST, "swarm/leave", Some(Admin)),
            (Method::POST, "system/dump", Some(Admin)),
            (Method::POST, "grpc", Some(Operator)),
            (Method::DELETE, "volumes/v", Some(Operator)),
            (Method::POST, "//services//create", Some(Operator)),
            (Method::GET, "nodes/n/engine/containers/json", Some(Viewer)),
            (Method::GET, "nodes/n/engine/%63onfigs", Some(Admin)),
            (Method::GET, "nodes/n/engine/nodes/m/engine/configs", None),
            (Method::GET, "nodes/n/engine/v1.43/configs", None),
            (Method::GET, "nodes/n/engine/dashboard/configs", None),
            (Method::GET, "services/web/new", None),
            (Method::GET, "somewhere/new", None),
            (Method::PATCH, "services/web", None),
        ] {
            let route = EngineRoute::find(&method, &RequestPath::parse(path).unwrap());
            assert_eq!(route.map(|route| route.role), role, "{method} {path}");
        }
        let reads = |route: &&str| route.starts_with("GET ") || route.starts_with("HEAD ");
        assert!(VIEWER.iter().filter(|it| **it != PLAN).all(reads));
    }
}
