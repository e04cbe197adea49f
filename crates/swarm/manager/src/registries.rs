//! Registries that the swarm has credentials for: each is a secret whose label names the registry.
//!
//! No service can refer to such a secret. Its content leaves the managers only with a pull that needs it: a
//! task's, or one that a user requests on a node.

use base64::Engine as _;
use base64::engine::general_purpose::{URL_SAFE, URL_SAFE_NO_PAD};
use serde_json::{Value, json};
pub use skep_objects::REGISTRY_LABEL;
pub use skep_objects::REGISTRY_USER_LABEL as USER_LABEL;
use skep_objects::reference::{DEFAULT_DOMAIN, Reference};
use skep_objects::swarmkit::{ContainerSpec, Secret, Task};
use skep_store::{StoreObject as _, View};

fn label<'a>(secret: &'a Secret, name: &str) -> Option<&'a str> {
    let annotations = secret.annotations()?;
    annotations.labels.get(name).map(String::as_str)
}

/// The registry that a secret has credentials for.
pub fn registry_of(secret: &Secret) -> Option<&str> {
    label(secret, REGISTRY_LABEL).map(domain)
}

/// Normalises a registry address from a user to the form in image names.
fn domain(address: &str) -> &str {
    let rest = address
        .split_once("://")
        .map_or(address, |(_, rest)| rest)
        .trim();
    match rest.split('/').next().unwrap_or_default() {
        "" | "index.docker.io" | "registry-1.docker.io" => DEFAULT_DOMAIN,
        host => host,
    }
}

/// The value of the header `X-Registry-Auth` for an image, if the swarm has credentials for its registry.
pub fn credentials_for(view: &View, image: &str) -> Option<String> {
    header(stored_logins(view, image))
}

/// The same for a service's image. Its own login comes first, and the swarm's are tried if the registry refuses that.
pub fn credentials_of(view: &View, container: &ContainerSpec) -> Option<String> {
    let options = container.pull_options.as_ref();
    let own = options.map_or("", |options| &options.registry_auth);
    let mut logins = stored_logins(view, &container.image);
    if logins.is_empty() {
        return (!own.is_empty()).then(|| own.to_owned());
    }
    logins.splice(..0, decode_login(own));
    header(logins)
}

/// The swarm's logins for an image's registry. A new password is a new secret, so the newest comes first.
fn stored_logins(view: &View, image: &str) -> Vec<Value> {
    let mut secrets: Vec<_> = view
        .secrets()
        .filter_map(|secret| Some((registry_of(secret)?, secret)))
        .collect();
    if secrets.is_empty() {
        return Vec::new();
    }
    let Ok(reference) = Reference::parse(image) else {
        return Vec::new();
    };
    secrets.retain(|(registry, _)| *registry == reference.domain());
    secrets.sort_by_key(|(_, secret)| std::cmp::Reverse(secret.version()));
    let logins = secrets.into_iter().filter_map(|(registry, secret)| {
        let password = std::str::from_utf8(&secret.spec.as_ref()?.data).ok()?;
        Some(json!({
            "username": label(secret, USER_LABEL).unwrap_or_default(),
            "password": password,
            "serveraddress": registry,
        }))
    });
    logins.collect()
}

/// The login in a client's header. A client that is not logged in sends an object without one.
fn decode_login(header: &str) -> Option<Value> {
    let url_safe = header
        .trim_end_matches('=')
        .replace('+', "-")
        .replace('/', "_");
    let login: Value = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(url_safe).ok()?).ok()?;
    let has_login = login.as_object()?.iter().any(|(key, value)| {
        let is_set = value.as_str().is_some_and(|text| !text.is_empty());
        is_set && !key.eq_ignore_ascii_case("serveraddress")
    });
    has_login.then_some(login)
}

/// The first login, with the others under a key that dockerd and earlier releases ignore.
fn header(logins: Vec<Value>) -> Option<String> {
    let mut logins = logins.into_iter();
    let mut first = logins.next()?;
    if logins.len() > 0 {
        first["fallbacks"] = logins.collect();
    }
    Some(URL_SAFE.encode(first.to_string()))
}

/// The task as it is sent to its node: with all credentials for its image.
pub fn with_credentials(view: &View, task: &Task) -> Task {
    let mut task = task.clone();
    let container = task.spec.as_ref().and_then(|spec| spec.container_spec());
    if let Some(registry_auth) = container.and_then(|container| credentials_of(view, container))
        && let Some(spec) = &mut task.spec
        && let Some(container) = spec.container_spec_mut()
    {
        container.pull_options.get_or_insert_default().registry_auth = registry_auth;
    }
    task
}

#[cfg(test)]
mod tests {
    use skep_objects::swarmkit::{Annotations, ContainerSpec, SecretSpec, TaskSpec};
    use skep_store::Store;

    use super::*;

    async fn add(store: &Store, id: &str, registry: &str, password: &str) {
        let labels = [(REGISTRY_LABEL, registry), (USER_LABEL, "ann")];
        let secret = Secret {
            id: id.into(),
            spec: Some(SecretSpec {
                annotations: Some(Annotations {
                    name: id.into(),
                    labels: labels.map(|(k, v)| (k.into(), v.into())).into(),
                    ..Annotations::default()
                }),
                data: password.as_bytes().to_vec(),
                ..SecretSpec::default()
            }),
            ..Secret::default()
        };
        store
            .update(|tx| tx.create_secret(secret.clone()))
            .await
            .unwrap();
    }

    fn task(image: &str, own: Option<&str>) -> Task {
        let mut container = ContainerSpec::with_image(image);
        if let Some(own) = own {
            container.pull_options.get_or_insert_default().registry_auth = own.into();
        }
        let spec = TaskSpec::with_container(container);
        Task {
            spec: Some(spec.into()),
            ..Task::default()
        }
    }

    /// The passwords that a task gets, in order.
    fn passwords(view: &View, task: &Task) -> Vec<String> {
        let task = with_credentials(view, task);
        let container = task.spec.as_ref().unwrap().container_spec().unwrap();
        let Some(options) = &container.pull_options else {
            return Vec::new();
        };
        let first = decode_login(&options.registry_auth).unwrap();
        let fallbacks = first["fallbacks"].as_array().into_iter().flatten();
        std::iter::once(&first)
            .chain(fallbacks)
            .inspect(|login| assert_eq!(login["username"], "ann"))
            .map(|login| login["password"].as_str().unwrap().to_owned())
            .collect()
    }

    #[tokio::test]
    async fn a_task_gets_its_own_login_and_then_the_swarms_for_its_registry() {
        let store = Store::in_memory();
        add(&store, "s1", "https://registry.example:5000/v2/", "old").await;
        add(&store, "s2", "registry.example:5000", "new").await;
        add(&store, "s3", "https://index.docker.io/v1/", "hub").await;
        let view = store.view();
        let of = |image: &str, own| passwords(&view, &task(image, own));
        assert_eq!(of("registry.example:5000/shop:1", None), ["new", "old"]);
        assert_eq!(of("nginx", None), ["hub"]);
        assert!(of("registry.example/shop", None).is_empty());
        let own = URL_SAFE.encode(r#"{"username":"ann","password":"mine"}"#);
        assert_eq!(of("nginx", Some(&own)), ["mine", "hub"]);
        assert_eq!(of("registry.example/shop", Some(&own)), ["mine"]);
        let not_logged_in = URL_SAFE.encode(r#"{"serveraddress":"docker.io"}"#);
        assert_eq!(of("nginx", Some(&not_logged_in)), ["hub"]);
    }
}
