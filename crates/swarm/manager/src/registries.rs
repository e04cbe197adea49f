//! Registries that the swarm has credentials for: each is a secret whose label names the registry.
//!
//! No service can refer to such a secret. Its content leaves the managers only with a pull that needs it: a
//! task's, or one that a user requests on a node.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE;
use serde_json::json;
pub use skep_objects::REGISTRY_LABEL;
pub use skep_objects::REGISTRY_USER_LABEL as USER_LABEL;
use skep_objects::reference::{DEFAULT_DOMAIN, Reference};
use skep_objects::swarmkit::{Secret, Task, task_spec::Runtime};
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
    let mut known = view
        .secrets()
        .filter_map(|secret| Some((registry_of(secret)?, secret)))
        .peekable();
    known.peek()?;
    let reference = Reference::parse(image).ok()?;
    // A new password is a new secret, which is created before the old one is removed.
    let (registry, secret) = known
        .filter(|(registry, _)| *registry == reference.domain())
        .max_by_key(|(_, secret)| secret.version())?;
    let password = std::str::from_utf8(&secret.spec.as_ref()?.data).ok()?;
    let credentials = json!({
        "username": label(secret, USER_LABEL).unwrap_or_default(),
        "password": password,
        "serveraddress": registry,
    });
    Some(URL_SAFE.encode(credentials.to_string()))
}

/// The task as it is sent to its node: with credentials for its image, if it has none of its own.
pub fn with_credentials(view: &View, task: &Task) -> Task {
    let mut task = task.clone();
    let given = match task.spec.as_ref().and_then(|spec| spec.runtime.as_ref()) {
        Some(Runtime::Container(container)) => {
            let own = container.pull_options.as_ref();
            own.is_none_or(|own| own.registry_auth.is_empty())
                .then(|| credentials_for(view, &container.image))
                .flatten()
        }
        Some(Runtime::Attachment(_) | Runtime::Generic(_)) | None => None,
    };
    if let Some(registry_auth) = given
        && let Some(spec) = &mut task.spec
        && let Some(Runtime::Container(container)) = &mut spec.runtime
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

    /// The password that a task gets.
    fn password(view: &View, task: &Task) -> Option<String> {
        let task = with_credentials(view, task);
        let Some(Runtime::Container(container)) = task.spec.as_ref()?.runtime.as_ref() else {
            return None;
        };
        let auth = &container.pull_options.as_ref()?.registry_auth;
        let json = URL_SAFE.decode(auth).ok()?;
        let auth: serde_json::Value = serde_json::from_slice(&json).ok()?;
        assert_eq!(auth["username"], "ann");
        auth["password"].as_str().map(str::to_owned)
    }

    #[tokio::test]
    async fn a_task_gets_the_newest_credentials_for_its_registry_unless_it_has_some() {
        let store = Store::in_memory();
        add(&store, "s1", "https://registry.example:5000/v2/", "old").await;
        add(&store, "s2", "registry.example:5000", "new").await;
        add(&store, "s3", "https://index.docker.io/v1/", "hub").await;
        let view = store.view();
        let of = |image: &str| password(&view, &task(image, None));
        assert_eq!(of("registry.example:5000/shop:1").as_deref(), Some("new"));
        assert_eq!(of("nginx").as_deref(), Some("hub"));
        assert_eq!(of("registry.example/shop"), None);
        let own = task("nginx", Some("mine"));
        assert_eq!(with_credentials(&view, &own), own);
    }
}
