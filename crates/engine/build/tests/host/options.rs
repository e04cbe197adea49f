//! What clients ask for beside the Dockerfile: newer ones ask for more than is known here.

use skep_build::ProgressEvent;
use skep_build::request::{CacheLocation, Export};

use crate::bench::{Bench, Outcome, request};

const DOCKERFILE: &str = "FROM busybox\nRUN echo a > /a\n";

/// Attributes of the front end that buildx 0.36 sends, and some that no client sends yet.
const ATTRIBUTES: [(&str, &str); 19] = [
    ("attest:provenance", "mode=min,inline-only=true"),
    ("build-arg:BUILDKIT_MULTI_PLATFORM", "1"),
    ("contextkey", "context"),
    ("dockerfilekey", "dockerfile"),
    ("filename", "Dockerfile"),
    (
        "frontend.caps",
        "moby.buildkit.frontend.contexts+forward,moby.buildkit.frontend.gitquerystring",
    ),
    ("image-resolve-mode", "local"),
    ("input-metadata:0-a", "{}"),
    ("local-sessionid:context", "x"),
    ("multi-platform", "true"),
    ("sharedkey:localdir:lib", "lib:x"),
    ("source-policy", ""),
    ("vcs:localdir:context", "."),
    ("vcs:revision", "0123"),
    ("vcs:source", "https://example.org/a.git"),
    ("colour", "red"),
    ("later:colour", "red"),
    ("sound", "false"),
    ("no-push", "true"),
];

/// Options of the exports of images.
const OUTPUT: [(&str, &str); 20] = [
    ("annotation.a", "b"),
    ("buildinfo", "true"),
    ("compression", "zstd"),
    ("compression-level", "3"),
    ("dangling-name-empty-only", "true"),
    ("dangling-name-prefix", "x"),
    ("force-compression", "true"),
    ("name-canonical", "true"),
    ("oci-artifact", "true"),
    ("oci-mediatypes", "true"),
    ("prefer-image-digest", "true"),
    ("prefer-nondist-layers", "true"),
    ("push", "false"),
    ("push-by-digest", "false"),
    ("registry.insecure", "true"),
    ("rewrite-timestamp", "true"),
    ("store", "true"),
    ("unpack", "true"),
    ("smell", "sweet"),
    ("taste", "false"),
];

fn owned(pairs: &[(&str, &str)]) -> std::collections::BTreeMap<String, String> {
    let pair = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
    pairs.iter().map(pair).collect()
}

fn cache(kind: &str, attributes: &[(&str, &str)]) -> CacheLocation {
    CacheLocation {
        kind: kind.to_owned(),
        attributes: owned(attributes),
    }
}

/// What the log says of options.
fn notes(outcome: &Outcome) -> Vec<String> {
    let steps = outcome.steps().into_iter().map(|(name, _)| name);
    let notes = steps.filter_map(|name| name.strip_prefix("[internal] ").map(str::to_owned));
    notes.filter(|name| !name.starts_with("load ")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_options_go_by_with_a_word() {
    let bench = Bench::new().await;
    let mut build_request = request("t", &ATTRIBUTES);
    build_request.exports[0].attributes.extend(owned(&OUTPUT));
    build_request.entitlements = vec!["network.host".to_owned(), "time.travel".to_owned()];
    let folder = bench.dir.path().join("cache").display().to_string();
    std::fs::create_dir(&folder).unwrap();
    build_request.cache_exports = vec![
        cache("azblob", &[("account_url", "https://example.org")]),
        cache("local", &[("dest", &folder), ("mode", "max"), ("age", "7")]),
        cache("local", &[("dest", "/none/such"), ("ignore-error", "true")]),
    ];
    build_request.cache_imports = vec![cache("s3", &[("bucket", "b")])];
    let client = bench.client(&[("Dockerfile", DOCKERFILE)]);
    let built = bench.build_with(client, build_request).await;
    let mut notes_found = notes(&built);
    notes_found.sort();
    assert_eq!(
        notes_found,
        [
            "a cache of type \"azblob\" is not supported and is ignored",
            "a cache of type \"s3\" is not supported and is ignored",
            "build option \"colour\" is not known and has no effect",
            "build option \"later:colour\" is not known and has no effect",
            "cache option \"age\" is not known and has no effect",
            "entitlement \"time.travel\" is not known and has no effect",
            "layers are always compressed with gzip: compression=zstd",
            "output option \"smell\" is not known and has no effect",
            "registry.insecure has no effect: use insecure-registries in daemon.json",
        ]
    );
    built.result.unwrap();
    assert_eq!(bench.files("t").read_to_string("/a").unwrap(), "a\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_cannot_be_done_is_refused_before_the_first_step() {
    let bench = Bench::new().await;
    let export = |kind: &str, attributes: &[(&str, &str)]| Export {
        kind: kind.to_owned(),
        attributes: owned(attributes),
    };
    let platforms = [("platform", "linux/amd64,linux/arm64")];
    let refused = [
        (export("hologram", &[]), &[][..], "output type \"hologram\""),
        (
            export("image", &[("push-by-digest", "true")]),
            &[],
            "push-by-digest",
        ),
        (
            export("image", &[("name", "t")]),
            &platforms,
            "multi-platform",
        ),
        (export("docker", &[]), &platforms, "multi-platform"),
        (
            export("image", &[]),
            &[("source", "other/front")],
            "other/front",
        ),
    ];
    for (export, attributes, expect) in refused {
        let mut build_request = request("t", attributes);
        build_request.exports = vec![export];
        let client = bench.client(&[("Dockerfile", DOCKERFILE)]);
        let built = bench.build_with(client, build_request).await;
        let steps = built.events.iter();
        let steps = steps.filter(|event| matches!(event, ProgressEvent::Step(_)));
        assert_eq!(steps.count(), 0, "{expect}");
        let error = built.result.unwrap_err().to_string();
        assert!(error.contains(expect), "{error}");
    }
}
