//! Tests of secrets and configs.

use super::*;

#[tokio::test]
async fn secrets_are_checked_and_their_content_is_never_shown() {
    let fixture = Fixture::new(vec![]);
    let size = "secret data must be larger than 0 and less than 512000 bytes";
    refused(fixture.secret("a", b"").await, Code::InvalidArgument, size);
    refused(
        fixture.secret("a", &vec![0; 512_000]).await,
        Code::InvalidArgument,
        size,
    );
    let secret = ask(fixture.secret("a", &vec![0; 511_999]).await)
        .secret
        .unwrap();
    assert!(secret.spec.as_ref().unwrap().data.is_empty());
    refused(
        fixture.secret("A", b"x").await,
        Code::AlreadyExists,
        "secret A already exists",
    );
    let request = Request::new(GetSecretRequest {
        secret_id: secret.id.clone(),
    });
    let shown = ask(fixture.control.get_secret(request).await)
        .secret
        .unwrap();
    assert!(shown.spec.unwrap().data.is_empty());
}

#[tokio::test]
async fn credentials_for_a_registry_stay_what_they_are() {
    let fixture = Fixture::new(vec![]);
    let secret = ask(fixture.secret("a", b"x").await).secret.unwrap();
    let mut annotations = named("a").unwrap();
    let label = crate::registries::REGISTRY_LABEL;
    let labels = &mut annotations.labels;
    labels.insert(label.to_owned(), "registry.example".to_owned());
    let update = UpdateSecretRequest {
        secret_id: secret.id.clone(),
        secret_version: secret.meta.as_ref().unwrap().version,
        spec: Some(SecretSpec {
            annotations: Some(annotations),
            ..Default::default()
        }),
    };
    refused(
        fixture.control.update_secret(Request::new(update)).await,
        Code::InvalidArgument,
        "the label skep.registry cannot be changed: it prevents services from reading the credentials",
    );
}

#[tokio::test]
async fn only_the_labels_of_a_secret_change() {
    let fixture = Fixture::new(vec![]);
    let secret = ask(fixture.secret("a", b"x").await).secret.unwrap();
    let update = |spec: SecretSpec| UpdateSecretRequest {
        secret_id: secret.id.clone(),
        secret_version: secret.meta.as_ref().unwrap().version,
        spec: Some(spec),
    };
    let other = SecretSpec {
        annotations: named("a"),
        data: b"y".to_vec(),
        ..Default::default()
    };
    let renamed = SecretSpec {
        annotations: named("b"),
        ..Default::default()
    };
    for spec in [other, renamed] {
        refused(
            fixture
                .control
                .update_secret(Request::new(update(spec)))
                .await,
            Code::InvalidArgument,
            "only updates to Labels are allowed",
        );
    }
    let mut annotations = named("a").unwrap();
    annotations.labels.insert("k".to_owned(), "v".to_owned());
    let labelled = SecretSpec {
        annotations: Some(annotations),
        ..Default::default()
    };
    ask(fixture
        .control
        .update_secret(Request::new(update(labelled)))
        .await);
    let view = fixture.store.view();
    let stored = view.secret(&secret.id).unwrap().spec.as_ref().unwrap();
    assert_eq!(stored.data, b"x");
    assert_eq!(stored.annotations.as_ref().unwrap().labels["k"], "v");
}

#[tokio::test]
async fn a_secret_in_use_stays_and_a_missing_one_is_named() {
    let fixture = Fixture::new(vec![]);
    let secret = ask(fixture.secret("a", b"x").await).secret.unwrap();
    let reference = |name: &str, file: &str| SecretReference {
        secret_id: secret.id.clone(),
        secret_name: name.to_owned(),
        target: Some(secret_reference::Target::File(FileTarget {
            name: file.to_owned(),
            ..Default::default()
        })),
    };
    let with = |name: &str, references: Vec<SecretReference>| {
        with_container(name, |container| container.secrets = references)
    };
    refused(
        fixture
            .create_service(with("web", vec![reference("b", "b")]))
            .await,
        Code::InvalidArgument,
        "secret not found: b",
    );
    refused(
        fixture
            .create_service(with("web", vec![reference("b", "b"), reference("c", "c")]))
            .await,
        Code::InvalidArgument,
        "secrets not found: b, c",
    );
    fixture
        .service(with("web", vec![reference("a", "a")]))
        .await;
    let remove = || {
        Request::new(RemoveSecretRequest {
            secret_id: secret.id.clone(),
        })
    };
    refused(
        fixture.control.remove_secret(remove()).await,
        Code::InvalidArgument,
        "secret 'a' is in use by the following service: web",
    );
    fixture
        .service(with("api", vec![reference("a", "a")]))
        .await;
    refused(
        fixture.control.remove_secret(remove()).await,
        Code::InvalidArgument,
        "secret 'a' is in use by the following services: api, web",
    );
}
