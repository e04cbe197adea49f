//! Pushing.

use http::StatusCode;
use serde_json::json;
use skep_image::{Images, RegistryConfig};
use skep_registry::Registry;

use crate::client::{digest_of, get, send, store, store_with};

const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";

/// Pushes a blob in one request; gives its digest.
async fn put_blob(registry: &Registry, repository: &str, content: &[u8]) -> String {
    let digest = digest_of(content);
    let line = format!("POST /v2/{repository}/blobs/uploads/?digest={digest}");
    let answer = send(registry, &line, &[], content).await;
    assert_eq!(answer.status, StatusCode::CREATED, "{answer:?}");
    digest
}

/// A manifest without layers, perhaps one that says something of another.
fn manifest(config: &str, annotation: &str, subject: Option<&str>) -> Vec<u8> {
    let mut manifest = json!({
        "schemaVersion": 2,
        "mediaType": MANIFEST,
        "config": {"mediaType": "application/vnd.test", "digest": config, "size": 2},
        "layers": [],
        "annotations": {"a": annotation},
    });
    if let Some(subject) = subject {
        manifest["subject"] = json!({"mediaType": MANIFEST, "digest": subject, "size": 1});
    }
    manifest.to_string().into_bytes()
}

#[tokio::test]
async fn a_blob_that_broke_off_goes_on_where_it_was_also_after_a_restart() {
    let (dir, images) = store();
    let registry = Registry::of_repositories(images);
    let digest = digest_of(b"0123456789");
    let begin = format!("POST /v2/shop/blobs/uploads/?resume={digest}");
    let begun = send(&registry, &begin, &[], b"").await;
    assert_eq!(begun.status, StatusCode::ACCEPTED);
    let location = begun.header("location").to_owned();
    let patch = format!("PATCH {location}");
    let sent = send(&registry, &patch, &["content-range: 0-3"], b"0123").await;
    assert_eq!(sent.header("range"), "0-3");
    let wrong = send(&registry, &patch, &["content-range: 7-9"], b"789").await;
    assert_eq!(wrong.status, StatusCode::RANGE_NOT_SATISFIABLE);
    assert_eq!(wrong.header("range"), "0-3");
    drop(registry);

    let images = Images::open(dir.path(), RegistryConfig::default()).unwrap();
    let registry = Registry::of_repositories(images);
    let again = send(&registry, &begin, &[], b"").await;
    assert_eq!(
        (again.header("location"), again.header("range")),
        (location.as_str(), "0-3")
    );
    let finish = format!("PUT {location}?digest={digest}");
    let done = send(&registry, &finish, &[], b"456789").await;
    assert_eq!(done.status, StatusCode::CREATED, "{done:?}");
    let blob = get(&registry, done.header("location")).await;
    assert_eq!(blob.body, b"0123456789");
}

#[tokio::test]
async fn a_blob_with_another_digest_is_refused_and_nothing_stays() {
    let (_dir, images) = store();
    let registry = Registry::of_repositories(images);
    let digest = digest_of(b"one");
    let line = format!("POST /v2/shop/blobs/uploads/?digest={digest}");
    let refused = send(&registry, &line, &[], b"other").await;
    assert_eq!(refused.code(), "DIGEST_INVALID");
    let blob = get(&registry, &format!("/v2/shop/blobs/{digest}")).await;
    assert_eq!(blob.code(), "BLOB_UNKNOWN");
}

#[tokio::test]
async fn what_is_pushed_is_kept_to_the_byte_with_all_that_refers_to_it() {
    let (_dir, images) = store();
    let registry = Registry::of_repositories(images);
    let config = put_blob(&registry, "shop", b"{}").await;
    let kind = format!("content-type: {MANIFEST}");
    let first = manifest(&config, "1", None);
    let elsewhere = send(&registry, "PUT /v2/other/manifests/1", &[&kind], &first).await;
    assert_eq!(elsewhere.code(), "MANIFEST_BLOB_UNKNOWN");
    let mount = format!("POST /v2/other/blobs/uploads/?mount={config}&from=shop");
    let mounted = send(&registry, &mount, &[], b"").await;
    assert_eq!(mounted.status, StatusCode::CREATED);

    let put = send(&registry, "PUT /v2/shop/manifests/1.0", &[&kind], &first).await;
    assert_eq!(put.status, StatusCode::CREATED, "{put:?}");
    let digest = digest_of(&first);
    assert_eq!(put.header("docker-content-digest"), digest);
    assert_eq!(get(&registry, "/v2/shop/manifests/1.0").await.body, first);
    let signature = manifest(&config, "signature", Some(&digest));
    let target = format!("PUT /v2/shop/manifests/{}", digest_of(&signature));
    let put = send(&registry, &target, &[&kind], &signature).await;
    assert_eq!(put.header("oci-subject"), digest);
    let referrers = get(&registry, &format!("/v2/shop/referrers/{digest}")).await;
    let referrers = referrers.json();
    assert_eq!(referrers["manifests"][0]["digest"], digest_of(&signature));
    assert_eq!(
        referrers["manifests"][0]["artifactType"],
        "application/vnd.test"
    );

    let catalog = get(&registry, "/v2/_catalog?n=1").await;
    assert_eq!(catalog.json(), json!({"repositories": ["other"]}));
    assert_eq!(
        catalog.header("link"),
        "</v2/_catalog?n=1&last=other>; rel=\"next\""
    );
    let deleted = send(
        &registry,
        &format!("DELETE /v2/shop/manifests/{digest}"),
        &[],
        b"",
    )
    .await;
    assert_eq!(deleted.status, StatusCode::ACCEPTED);
    let tags = get(&registry, "/v2/shop/tags/list").await;
    assert_eq!(tags.json(), json!({"name": "shop", "tags": []}));
}

#[tokio::test]
async fn another_node_removes_its_copies_and_nothing_that_was_pushed_here() {
    let (_dir, images) = store();
    let own = Registry::of_repositories(images.clone());
    let copies = Registry::of_copies(images);
    let config = put_blob(&own, "shop", b"{}").await;
    let kind = format!("content-type: {MANIFEST}");
    for (registry, tag) in [(&own, "own"), (&copies, "copy")] {
        let target = format!("PUT /v2/shop/manifests/{tag}");
        let put = send(registry, &target, &[&kind], &manifest(&config, tag, None)).await;
        assert_eq!(put.status, StatusCode::CREATED, "{put:?}");
    }
    for (tag, status) in [
        ("own", StatusCode::NOT_FOUND),
        ("copy", StatusCode::ACCEPTED),
    ] {
        let target = format!("DELETE /v2/shop/manifests/{tag}");
        let removed = send(&copies, &target, &[], b"").await;
        assert_eq!(removed.status, status, "{tag}");
    }
    let tags = get(&own, "/v2/shop/tags/list").await;
    assert_eq!(tags.json()["tags"], json!(["own"]));
}

#[tokio::test]
async fn an_image_that_is_pushed_to_an_engine_is_one_of_its_images() {
    let (_dir, images) = store_with("shop:1");
    let (_other, there) = store();
    let (from, to) = (Registry::new(images.clone()), Registry::new(there.clone()));
    let manifest = get(&from, "/v2/library/shop/manifests/1").await;
    let parsed = manifest.json();
    let kind = format!("content-type: {}", manifest.header("content-type"));
    let target = "PUT /v2/library/shop/manifests/1?ns=docker.io";
    let early = send(&to, target, &[&kind], &manifest.body).await;
    assert_eq!(early.code(), "MANIFEST_BLOB_UNKNOWN");
    for part in [&parsed["config"], &parsed["layers"][0]] {
        let digest = part["digest"].as_str().unwrap();
        let blob = get(&from, &format!("/v2/library/shop/blobs/{digest}")).await;
        assert_eq!(put_blob(&to, "library/shop", &blob.body).await, digest);
    }
    let put = send(&to, target, &[&kind], &manifest.body).await;
    assert_eq!(put.status, StatusCode::CREATED, "{put:?}");
    let (here, there_too) = (images.resolve("shop:1"), there.resolve("shop:1"));
    let there_too = there_too.unwrap();
    assert_eq!(here.unwrap().id(), there_too.id());
    let file = there.lower_dirs(&there_too)[0].join("hello");
    assert_eq!(std::fs::read(file).unwrap(), b"world");
    assert!(there.repository_names().is_empty());
}
