//! Confines a key with the role `deployer` to one stack. Any route that is not listed here is refused.
//!
//! This decides which objects the key may name. What it may change of them is decided by the managers, which compare the
//! specs of every request that has [`DEPLOYER_HEADER`].

use axum::body::Body;
use http::{HeaderValue, Method, Request, StatusCode, header};
use serde_json::{Value, json};
use skep_client::{Client, escape};
use skep_objects::automation::DEPLOYER_HEADER;
use skep_objects::labels::STACK;
use skep_objects::reference::Reference;
use skep_objects::{COPIED_FILES_LABEL, copied_files::CopiedMounts};
use url::form_urlencoded;

use crate::identity::Identity;
use crate::request_path::RequestPath;
use crate::responses::{Refusal, body};
use crate::viewer_query;

#[derive(Debug, Clone, Copy)]
enum Rule {
    /// It tells nothing about other stacks.
    Open,
    /// The path names the stack.
    Stack,
    /// The answer is reduced to what the command line needs.
    Info,
    /// The answer is reduced to the stack's objects, and those that its services use.
    List,
    /// The path names such an object.
    Inspect,
    /// The path names a service or task of the stack, and the query no image of another repository.
    Own,
    /// The query names only services of the stack.
    Logs,
    /// The path names an image in a repository of the stack.
    Image,
    /// A deployment sends the content of each secret and config, to learn whether that has changed.
    Compare,
}

const ROUTES: &[(&str, Rule)] = &[
    ("GET _ping", Rule::Open),
    ("HEAD _ping", Rule::Open),
    ("GET version", Rule::Open),
    ("GET nodes", Rule::Open),
    ("GET nodes/*", Rule::Open),
    ("POST services/data-labels", Rule::Open),
    ("GET info", Rule::Info),
    ("GET stacks/*/automation", Rule::Stack),
    ("GET stacks/*/record", Rule::Stack),
    ("GET stacks/*/releases", Rule::Stack),
    ("GET stacks/*/releases/*", Rule::Stack),
    ("GET stacks/*/releases/*/services", Rule::Stack),
    ("GET stacks/*/rollback", Rule::Stack),
    ("POST stacks/*/check", Rule::Stack),
    ("POST stacks/*/releases", Rule::Stack),
    ("POST stacks/*/rollback", Rule::Stack),
    ("POST stacks/*/survey", Rule::Stack),
    ("POST stacks/*/sync", Rule::Stack),
    ("GET configs", Rule::List),
    ("GET networks", Rule::List),
    ("GET secrets", Rule::List),
    ("GET services", Rule::List),
    ("GET tasks", Rule::List),
    ("GET configs/*", Rule::Inspect),
    ("GET networks/*", Rule::Inspect),
    ("GET secrets/*", Rule::Inspect),
    ("GET services/*", Rule::Inspect),
    ("GET tasks/*", Rule::Inspect),
    ("GET volumes/*", Rule::Inspect),
    ("GET services/*/logs", Rule::Own),
    ("GET tasks/*/logs", Rule::Own),
    ("POST services/*/update", Rule::Own),
    ("POST services/*/check-image", Rule::Own),
    ("GET logs", Rule::Logs),
    ("GET distribution/**/json", Rule::Image),
    ("POST configs/*/update", Rule::Compare),
    ("POST secrets/*/update", Rule::Compare),
];

/// What is done with an allowed request.
pub(crate) enum Admitted {
    Answer(Value),
    /// It goes on as an operator's would.
    Forward(RequestPath, Box<Request<Body>>),
}

/// One request of a deployer.
struct Deployer<'a> {
    client: &'a Client,
    name: &'a str,
    stack: &'a str,
    /// The request would create or change a secret or a config.
    writes_file: bool,
}

/// The services of the stack.
struct Scope<'a> {
    stack: &'a str,
    services: Vec<Value>,
}

pub(crate) async fn admit(
    client: &Client,
    identity: &Identity,
    path: &RequestPath,
    request: Request<Body>,
) -> Result<Admitted, Refusal> {
    let stack = identity
        .stack
        .as_deref()
        .ok_or_else(|| Refusal::new(StatusCode::FORBIDDEN, "the key has no stack"))?;
    let writes_file =
        request.method() == Method::POST && ["secrets", "configs"].contains(&path.first());
    Deployer {
        client,
        name: &identity.name,
        stack,
        writes_file,
    }
    .admit(path, request)
    .await
}

impl Deployer<'_> {
    async fn admit(
        &self,
        path: &RequestPath,
        mut request: Request<Body>,
    ) -> Result<Admitted, Refusal> {
        let method = request.method().clone();
        let &(route, rule) = ROUTES
            .iter()
            .find(|(route, _)| path.matches(&method, route))
            .ok_or_else(|| self.denied())?;
        let mut query = request.uri().query().unwrap_or_default().to_owned();
        if method == Method::GET {
            query = viewer_query::restrict(route, &query);
        }
        let name = path.captured(&method, route).unwrap_or_default();
        let mut target = path.clone();
        match rule {
            Rule::Open => {}
            Rule::Stack => self.require(path.skip(1).first() == self.stack)?,
            Rule::Info => return Ok(Admitted::Answer(reduced_info(&self.get("/info").await?))),
            Rule::List | Rule::Inspect => return self.read(path, &query).await,
            Rule::Logs => {
                let scope = self.scope().await?;
                let services = values(&query, "service");
                self.require(
                    !services.is_empty() && services.iter().all(|id| scope.has_service(&json!(id))),
                )?;
            }
            Rule::Image => self.require(self.scope().await?.has_repository(&name))?,
            Rule::Own | Rule::Compare => {
                let (scope, object) = (
                    self.scope().await?,
                    self.get(&format!("/{}/{}", path.first(), escape(&name)))
                        .await?,
                );
                self.require(
                    scope.owns(&object)
                        && values(&query, "image")
                            .iter()
                            .all(|image| scope.has_repository(image)),
                )?;
                // By its id, because the name may pass to another object.
                target = path.with_object(object["ID"].as_str().unwrap_or_default());
                if let Rule::Compare = rule {
                    request = self.with_stored_spec(request, object).await?;
                }
            }
        }
        let headers = request.headers_mut();
        // An upgraded connection would reach the engine without the header.
        headers.remove(header::UPGRADE);
        headers.insert(
            DEPLOYER_HEADER,
            HeaderValue::from_bytes(hex::encode(self.name).as_bytes())
                .map_err(|_| self.denied())?,
        );
        *request.uri_mut() = format!("/?{}", canonical(&query))
            .parse()
            .map_err(|_| self.denied())?;
        Ok(Admitted::Forward(target, Box::new(request)))
    }

    async fn read(&self, path: &RequestPath, query: &str) -> Result<Admitted, Refusal> {
        let scope = self.scope().await?;
        let mut answer = self.get(&format!("/{path}?{query}")).await?;
        match &mut answer {
            Value::Array(objects) => {
                objects.retain(|object| scope.owns(object) || scope.uses(object))
            }
            object => self.require(scope.owns(object) || scope.uses(object))?,
        }
        // An external network lists the containers and services of other stacks.
        for field in ["Containers", "Services"] {
            answer.as_object_mut().map(|network| network.remove(field));
        }
        Ok(Admitted::Answer(answer))
    }

    /// Leaves only the content, which the managers never change.
    async fn with_stored_spec(
        &self,
        request: Request<Body>,
        mut object: Value,
    ) -> Result<Request<Body>, Refusal> {
        let (mut parts, content) = request.into_parts();
        let sent: Value = body(Request::new(content)).await?;
        let mut spec = object["Spec"].take();
        self.require(sent["Labels"] == spec["Labels"])?;
        spec["Data"] = sent["Data"].clone();
        parts.headers.remove(header::CONTENT_LENGTH);
        Ok(Request::from_parts(parts, Body::from(spec.to_string())))
    }

    async fn scope(&self) -> Result<Scope<'_>, Refusal> {
        let filter = json!({"label": [format!("{STACK}={}", self.stack)]}).to_string();
        let services = self
            .get(&skep_client::url("/services", &[("filters", &filter)]))
            .await?;
        Ok(Scope {
            stack: self.stack,
            services: serde_json::from_value(services).unwrap_or_default(),
        })
    }

    async fn get(&self, path: &str) -> Result<Value, Refusal> {
        self.client.get(path).await.map_err(|error| {
            let status = error
                .status
                .and_then(|status| StatusCode::from_u16(status).ok());
            Refusal::new(status.unwrap_or(StatusCode::BAD_GATEWAY), error.reason())
        })
    }

    fn require(&self, is_allowed: bool) -> Result<(), Refusal> {
        if is_allowed {
            Ok(())
        } else {
            Err(self.denied())
        }
    }

    fn denied(&self) -> Refusal {
        let Self { name, stack, .. } = self;
        let mut message = format!(
            "permission denied: {name} has the deployer role, which can read stack {stack} and change only the tags and digests of its images"
        );
        if self.writes_file {
            message += ". A secret, a config or a mounted file differs from the deployed one, in its content or its permissions";
        }
        Refusal::new(StatusCode::FORBIDDEN, message)
    }
}

impl Scope<'_> {
    fn has_service(&self, id: &Value) -> bool {
        id.is_string() && self.services.iter().any(|service| service["ID"] == *id)
    }

    fn owns(&self, object: &Value) -> bool {
        match object.get("ServiceID") {
            Some(service) => self.has_service(service),
            None => object.get("Spec").unwrap_or(object)["Labels"][STACK] == self.stack,
        }
    }

    /// Whether it is an external network, secret, config or volume of one of the services.
    fn uses(&self, object: &Value) -> bool {
        let keys = [&object["ID"], &object["Id"], &object["Name"]];
        let references = [
            ("/Networks", "Target"),
            ("/ContainerSpec/Secrets", "SecretID"),
            ("/ContainerSpec/Configs", "ConfigID"),
            ("/ContainerSpec/Mounts", "Source"),
        ];
        self.services.iter().any(|service| {
            references.iter().any(|(list, field)| {
                let list = service["Spec"]["TaskTemplate"]
                    .pointer(list)
                    .and_then(Value::as_array);
                list.into_iter().flatten().any(|reference| {
                    reference[field].is_string() && keys.contains(&&reference[field])
                })
            })
        })
    }

    fn has_repository(&self, image: &str) -> bool {
        let repository = |image: &str| Some(Reference::parse(image).ok()?.canonical_name());
        let wanted = repository(image);
        self.services.iter().any(|service| {
            let container = &service["Spec"]["TaskTemplate"]["ContainerSpec"];
            let copied = container["Labels"][COPIED_FILES_LABEL]
                .as_str()
                .and_then(|label| serde_json::from_str::<CopiedMounts>(label).ok());
            let of_files = copied
                .into_iter()
                .flat_map(CopiedMounts::into_values)
                .filter_map(|copy| Some(copy.image?.name));
            let mut images = of_files.chain(container["Image"].as_str().map(str::to_owned));
            wanted.is_some() && images.any(|own| repository(&own) == wanted)
        })
    }
}

fn reduced_info(info: &Value) -> Value {
    let swarm = &info["Swarm"];
    json!({"Swarm": {"NodeID": swarm["NodeID"], "LocalNodeState": swarm["LocalNodeState"], "ControlAvailable": swarm["ControlAvailable"]}})
}

fn values(query: &str, name: &str) -> Vec<String> {
    let pairs = form_urlencoded::parse(query.as_bytes());
    pairs
        .filter(|(key, _)| key == name)
        .map(|(_, value)| value.into_owned())
        .collect()
}

/// Re-encoded, so that the engine cannot split it differently.
fn canonical(query: &str) -> String {
    form_urlencoded::Serializer::new(String::new())
        .extend_pairs(form_urlencoded::parse(query.as_bytes()))
        .finish()
}
