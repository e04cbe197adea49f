//! Reading.

use http::StatusCode;
use skep_registry::Registry;

use crate::client::{digest_of, get, send, store_with};

#[tokio::test]
async fn an_image_made_here_has_a_compressed_layer_and_can_be_read_in_parts() {
    let (_dir, images) = store_with("shop");
    let registry = Registry::new(images.clone());
    let greeting = get(&registry, "/v2/").await;
    assert_eq!(greeting.status, StatusCode::OK);
    assert_eq!(
        greeting.header("docker-distribution-api-version"),
        "registry/2.0"
    );

    let found = get(&registry, "/v2/library/shop/manifests/latest?ns=docker.io").await;
    assert_eq!(found.status, StatusCode::OK);
    let digest = found.header("docker-content-digest").to_owned();
    assert_eq!(digest, digest_of(&found.body));
    assert!(images.served_parts().contains(&digest));
    let layer = &found.json()["layers"][0];
    let gzip = "application/vnd.oci.image.layer.v1.tar+gzip";
    assert_eq!(layer["mediaType"], gzip);
    let by_digest = format!("/v2/library/shop/manifests/{digest}");
    assert_eq!(get(&registry, &by_digest).await.body, found.body);

    let blob = layer["digest"].as_str().unwrap();
    let target = format!("/v2/library/shop/blobs/{blob}");
    let whole = get(&registry, &target).await;
    assert_eq!(digest_of(&whole.body), blob);
    let length = whole.body.len();
    assert_eq!(whole.header("content-length"), length.to_string());
    let part = send(
        &registry,
        &format!("GET {target}"),
        &["range: bytes=3-"],
        b"",
    )
    .await;
    assert_eq!(part.status, StatusCode::PARTIAL_CONTENT);
    assert_eq!(part.body, whole.body[3..]);
    let shown = format!("bytes 3-{}/{length}", length - 1);
    assert_eq!(part.header("content-range"), shown);
    let head = send(&registry, &format!("HEAD {target}"), &[], b"").await;
    assert_eq!((head.status, head.body.len()), (StatusCode::OK, 0));
    assert_eq!(head.header("content-length"), length.to_string());
}

#[tokio::test]
async fn refusals_have_the_codes_of_the_specification() {
    let (_dir, images) = store_with("shop");
    let registry = Registry::new(images);
    let missing = format!("/v2/library/shop/blobs/{}", digest_of(b"missing"));
    for (target, status, code) in [
        ("/v2/library/shop/manifests/2", 404, "MANIFEST_UNKNOWN"),
        ("/v2/library/other/manifests/1", 404, "MANIFEST_UNKNOWN"),
        ("/v2/Shop/manifests/1", 400, "NAME_INVALID"),
        ("/v2/library/shop/blobs/sha512:0", 400, "DIGEST_INVALID"),
        ("/v2/library/other/tags/list", 404, "NAME_UNKNOWN"),
        (missing.as_str(), 404, "BLOB_UNKNOWN"),
    ] {
        let answer = get(&registry, target).await;
        assert_eq!(
            (answer.status.as_u16(), answer.code().as_str()),
            (status, code),
            "{target}"
        );
    }
}
