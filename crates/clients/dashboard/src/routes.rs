//! The routes for authenticated users: the engine, its streams, terminals, stacks and users.

use axum::body::Body;
use axum::extract::FromRequestParts as _;
use axum::extract::ws::WebSocketUpgrade;
use axum::response::{IntoResponse as _, Response};
use http::request::Parts;
use http::{Method, Request, StatusCode, header};
use serde_json::{Value, json};
use skep_client::CliError;
use skep_objects::api::role::Role;

use crate::dashboard::{Session, State};
use crate::deployer::{self, Admitted};
use crate::engine_routes::{self, EngineRoute};
use crate::newest_images::deployed_digests;
use crate::overview::overview;
use crate::page_request::PageRequest;
use crate::registries::{self, is_credentials, is_credentials_spec};
use crate::request_path::{RequestPath, engine_path};
use crate::response_filters::response_filters;
use crate::responses::{Refusal, body, data};
use crate::stack::{self, StackRequest};
use crate::users::{is_own, is_own_spec};
use crate::{
    audit_events, audit_page, forward, registry_auth, responses, stream, terminal, users_page,
    viewer_query, viewer_secrets,
};

/// The subject of the audit event when such a change is denied, on any route.
const USERS: &str = "users";
const CREDENTIALS: &str = "registry credentials";
/// The result of what has been begun and cannot be refused any more.
const DONE: &str = "done";

fn is_change(method: &Method) -> bool {
    method != Method::GET && method != Method::HEAD
}

fn result_of(status: StatusCode) -> String {
    match status.is_client_error() || status.is_server_error() {
        true => format!("failed: {status}"),
        false => DONE.to_owned(),
    }
}

/// An error is sent as a response too.
pub(crate) type RouteResult = Result<Response, Refusal>;

#[derive(Debug, Clone, Copy)]
enum Handler {
    Engine,
    Stream,
    Terminal,
    Overview,
    Newest,
    CheckStack,
    PlanStack,
    DeployStack,
    RemoveStack,
    Users,
    Audit,
}

/// A route in the notation of [`RequestPath::matches`], the least role that may use it, and what answers it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PageRoute(pub(crate) &'static str, Role, Handler);

/// The only way to a handler. Below `api` and `stream`, the route of the engine needs a role of its own.
pub(crate) const PAGE_ROUTES: &[PageRoute] = &[
    PageRoute("* api/**", Role::Viewer, Handler::Engine),
    PageRoute("GET stream/**", Role::Viewer, Handler::Stream),
    PageRoute("GET overview", Role::Viewer, Handler::Overview),
    PageRoute("GET newest/**", Role::Viewer, Handler::Newest),
    PageRoute("POST stack/check", Role::Viewer, Handler::CheckStack),
    PageRoute("POST stack/plan", Role::Viewer, Handler::PlanStack),
    PageRoute("POST stack/deploy", Role::Operator, Handler::DeployStack),
    PageRoute("POST stack/remove", Role::Operator, Handler::RemoveStack),
    PageRoute("GET terminal", Role::Operator, Handler::Terminal),
    PageRoute("GET people", Role::Admin, Handler::Users),
    PageRoute("POST people", Role::Admin, Handler::Users),
    PageRoute("DELETE people", Role::Admin, Handler::Users),
    PageRoute("GET audit", Role::Admin, Handler::Audit),
];

impl PageRoute {
    pub(crate) fn find(method: &Method, path: &RequestPath) -> Option<Self> {
        let mut all = PAGE_ROUTES.iter().copied();
        all.find(|route| path.matches(method, route.0))
    }
}

impl PageRequest {
    pub(crate) async fn route(
        self,
        PageRoute(_, role, handler): PageRoute,
        path: &RequestPath,
        request: Request<Body>,
    ) -> RouteResult {
        if let (Role::Deployer, Handler::Engine) = (self.identity.role, handler) {
            return self.engine_for_deployer(&path.skip(1), request).await;
        }
        self.require(role, &format!("{} {path}", request.method()))?;
        let (client, config) = (
            self.dashboard.0.client.another(),
            self.dashboard.0.config.clone(),
        );
        match handler {
            Handler::Engine => self.engine(&path.skip(1), request).await,
            Handler::Stream => self.stream(&path.skip(1), request).await,
            Handler::Terminal => self.terminal(request).await,
            Handler::Overview => Ok(json_answer(overview(&client).await)),
            Handler::Newest => self.newest(&path.skip(1).to_string()).await,
            Handler::CheckStack => Ok(stack::check(&body(request).await?, &config).await),
            Handler::PlanStack => {
                Ok(stack::plan(client, body(request).await?, config, self.identity.role).await)
            }
            Handler::DeployStack => self.deploy_stack(body(request).await?).await,
            Handler::RemoveStack => self.remove_stack(body(request).await?).await,
            Handler::Users => Ok(users_page::route(&self, request).await),
            Handler::Audit => Ok(audit_page::of_all_managers(&client).await),
        }
    }

    async fn engine_for_deployer(
        mut self,
        path: &RequestPath,
        request: Request<Body>,
    ) -> RouteResult {
        let what = format!("{} {path}", request.method());
        match deployer::admit(&self.dashboard.0.client, &self.identity, path, request).await {
            Ok(Admitted::Answer(answer)) => Ok(json_answer(Ok(answer))),
            Ok(Admitted::Forward(path, request)) => {
                self.identity.role = Role::Operator;
                self.engine(&path, *request).await
            }
            Err(refusal) => {
                self.audit(&what, "refused");
                Err(refusal)
            }
        }
    }

    /// Which digest an image has at its registry.
    async fn newest(&self, image: &str) -> RouteResult {
        let State {
            newest,
            client,
            config,
            ..
        } = &*self.dashboard.0;
        let deployed = deployed_digests(client, image).await;
        if self.identity.role < Role::Operator && deployed.is_empty() {
            self.require(Role::Operator, &format!("the registry of {image}"))?;
        }
        let digest = newest.digest(config, client, image, deployed).await;
        Ok(data(
            axum::Json(json!({ "digest": digest })).into_response(),
        ))
    }

    /// The route of a request and the target to send to the engine, if the user may use it.
    async fn allowed(
        &self,
        path: &RequestPath,
        request: &Parts,
    ) -> Result<(EngineRoute, String), Refusal> {
        // After a 404, the command line would look among the configs, and find no users.
        if path.first() == "dashboard" {
            let text = "users and API keys cannot be managed through the dashboard's port: \
                        run this command on a manager, or use the Users page";
            return Err(Refusal::new(StatusCode::FORBIDDEN, text));
        }
        let route = EngineRoute::find(&request.method, path)
            .ok_or_else(|| Refusal::new(StatusCode::NOT_FOUND, "page not found"))?;
        let allowed = self.require(
            route.role,
            &audit_events::denied(route.policy, &request.method, &path.to_string()),
        );
        // `docker inspect NAME` asks for every kind of object, and goes on only after a 404.
        if allowed.is_err() && route.name == "GET plugins/**/json" {
            let text = "plugin not found: only admins can see plugins";
            return Err(Refusal::new(StatusCode::NOT_FOUND, text));
        }
        allowed?;
        let mut query = request.uri.query().unwrap_or_default().to_owned();
        if viewer_query::has_ps_options(&query) {
            self.require(Role::Operator, &format!("ps options for {path}"))?;
        }
        if self.identity.role == Role::Viewer {
            query = viewer_query::restrict(route.name, &query);
            let client = &self.dashboard.0.client;
            let logs = viewer_secrets::masked_logs(client, route.name, path, &query).await;
            if let Some(target) = logs.map_err(|error| Refusal::of_engine(&error))? {
                return Ok((route, target));
            }
        }
        let target = match query.is_empty() {
            true => format!("/{path}"),
            false => format!("/{path}?{query}"),
        };
        Ok((route, target))
    }

    async fn engine(self, path: &RequestPath, request: Request<Body>) -> RouteResult {
        let (mut parts, content) = request.into_parts();
        let method = parts.method.clone();
        let (route, target) = self.allowed(path, &parts).await?;
        let path = &path.to_string();
        let client = &self.dashboard.0.client;
        registry_auth::add(&self.dashboard.0.config, client, &mut parts.headers).await;
        let is_config = route.kind() == "configs";
        let is_audited = match route.policy {
            Some(policy) => policy.audit.is_some() && is_change(&method),
            None if is_change(&method) => route.name != engine_routes::PLAN,
            None => route.name == "GET containers/**/archive",
        };
        let object = audit_events::object_path(path);
        // The object of a route below `system` is its node.
        let has_object = route.has_object() || route.kind() == "system";
        let object = object.filter(|_| has_object && (is_audited || is_config));
        let before = match object {
            Some(object) => match client.get(&object).await {
                Ok(before) => before,
                Err(error) if error.status == Some(404) => Value::Null,
                Err(error) => return Ok(responses::failure(&error)),
            },
            None => Value::Null,
        };
        if is_config && is_own(&before) {
            let id = engine_path(path).split('/').nth(1).unwrap_or_default();
            let message = format!("config {id} not found");
            return Err(Refusal::new(StatusCode::NOT_FOUND, message));
        }
        let filters = response_filters(route.name, self.identity.role);
        if !filters.is_empty() {
            let mut answer = client.get(&target).await;
            for filter in filters {
                answer.iter_mut().for_each(filter);
            }
            return Ok(json_answer(answer));
        }
        if !is_audited {
            let request = Request::from_parts(parts, content);
            return Ok(forward::forward(client, &target, request).await);
        }
        if is_credentials(&before) {
            self.require(Role::Admin, CREDENTIALS)?;
        }
        let session = self.session(&parts, Some(route.role));
        let (request, sent) = self.inspect_spec(&route, parts, content).await?;
        let query = target.split_once('?').map_or("", |(_, query)| query);
        let audit_event =
            audit_events::describe(route.policy, &method, path, query, &before, &sent);
        let protocol = route.upgrade_protocol();
        let is_upgrade = request
            .headers()
            .get(header::UPGRADE)
            .is_some_and(|it| it == protocol);
        let response = match method == Method::POST && is_upgrade {
            true => {
                let revoked = async move { session.ended().await };
                forward::hijack(client, &target, protocol, request, revoked).await
            }
            false => forward::forward(client, &target, request).await,
        };
        // Creating the exec was already recorded.
        if route.kind() != "exec" {
            self.audit(&audit_event, &result_of(response.status()));
        }
        Ok(response)
    }

    /// Parses the spec in a request and checks that the user may write it. The engine receives the spec that was
    /// checked, re-serialised.
    async fn inspect_spec(
        &self,
        route: &EngineRoute,
        mut parts: Parts,
        content: Body,
    ) -> Result<(Request<Body>, Value), Refusal> {
        if !route.has_spec() {
            return Ok((Request::from_parts(parts, content), Value::Null));
        }
        let spec: Value = body(Request::new(content)).await?;
        if route.kind() == "configs" && is_own_spec(&spec) {
            self.require(Role::Admin, USERS)?;
        }
        if route.kind() == "secrets" && is_credentials_spec(&spec) {
            self.require(Role::Admin, CREDENTIALS)?;
        }
        let text = spec.to_string();
        parts.headers.remove(header::TRANSFER_ENCODING);
        parts
            .headers
            .insert(header::CONTENT_LENGTH, text.len().into());
        Ok((Request::from_parts(parts, Body::from(text)), spec))
    }

    async fn stream(self, path: &RequestPath, request: Request<Body>) -> RouteResult {
        let (mut parts, _) = request.into_parts();
        let (route, target) = self.allowed(path, &parts).await?;
        // A stream passes the answer on unchanged.
        if route.kind() == "configs" || !response_filters(route.name, self.identity.role).is_empty()
        {
            self.require(Role::Admin, &format!("a stream of {path}"))?;
        }
        let upgrade = upgrade(&mut parts).await?;
        let session = self.session(&parts, None);
        let client = self.dashboard.0.client.another();
        Ok(upgrade
            .on_upgrade(move |socket| stream::forward_stream(client, target, socket, session)))
    }

    async fn terminal(self, request: Request<Body>) -> RouteResult {
        let (mut parts, _) = request.into_parts();
        let asked = axum::extract::Query::<terminal::TerminalRequest>::try_from_uri(&parts.uri)
            .map_err(|error| Refusal::new(StatusCode::BAD_REQUEST, error.to_string()))?
            .0;
        let upgrade = upgrade(&mut parts).await?;
        self.audit(&asked.audit_event(&self.dashboard.0.client).await, DONE);
        let session = self.session(&parts, Some(Role::Operator));
        let client = self.dashboard.0.client.another();
        Ok(upgrade.on_upgrade(move |socket| terminal::run(client, asked, socket, session)))
    }

    async fn deploy_stack(self, stack: StackRequest) -> RouteResult {
        let State { client, config, .. } = &*self.dashboard.0;
        if self.identity.role < Role::Admin {
            match stack::deploy_needs_administrator(client, &stack, config).await {
                Ok(true) => self.require(Role::Admin, &format!("{USERS} or {CREDENTIALS}"))?,
                Ok(false) => {}
                Err(error) => return Ok(stack::failed_deployment(&error)),
            }
        }
        self.audit(&format!("deployed the stack {}", stack.name), DONE);
        Ok(stack::deploy(
            client.another(),
            stack,
            config.clone(),
            self.identity.name.clone(),
        ))
    }

    async fn remove_stack(self, stack: StackRequest) -> RouteResult {
        let State { client, config, .. } = &*self.dashboard.0;
        match registries::belong_to_stack(client, &stack.name, &[]).await {
            Ok(true) => self.require(Role::Admin, CREDENTIALS)?,
            Ok(false) => {}
            Err(error) => return Ok(responses::failure(&error)),
        }
        self.audit(&format!("removed the stack {}", stack.name), DONE);
        Ok(stack::remove(client.another(), stack, config.clone()).await)
    }

    fn session(&self, parts: &Parts, needed: Option<Role>) -> Session {
        Session {
            dashboard: self.dashboard.clone(),
            headers: parts.headers.clone(),
            identity: self.identity.clone(),
            needed,
        }
    }
}

/// For tests: every route of a viewer with its query parameters. Routes of the engine are below `api`.
pub fn viewer_routes() -> Vec<(String, Vec<&'static str>)> {
    let mut routes = Vec::new();
    for (route, role) in engine_routes::all() {
        if role == Some(Role::Viewer) {
            routes.push((route.replace(' ', " api/"), viewer_query::parameters(route)));
        }
    }
    for &PageRoute(route, role, handler) in PAGE_ROUTES {
        if role == Role::Viewer && !matches!(handler, Handler::Engine | Handler::Stream) {
            routes.push((route.to_owned(), Vec::new()));
        }
    }
    routes
}

fn json_answer(answer: Result<Value, CliError>) -> Response {
    match answer {
        Ok(value) => data(axum::Json(value).into_response()),
        Err(error) => responses::failure(&error),
    }
}

async fn upgrade(parts: &mut Parts) -> Result<WebSocketUpgrade, Refusal> {
    WebSocketUpgrade::from_request_parts(parts, &())
        .await
        .map_err(|refusal| Refusal::new(refusal.status(), refusal.body_text()))
}
