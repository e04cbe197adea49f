//! Referrers and deletions through any endpoint of the swarm's registry.

use serde_json::{Value, json};
use skep_testkit::{Cluster, eventually, images};

use super::{PASSWORD, add_user, login, printed, skopeo};

const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";

/// The status and body of a request to the repository `web` at a manager.
fn call(cluster: &Cluster, at: usize, method: &str, path: &str, body: &str) -> (String, String) {
    let url = format!("https://{}:5000/v2/web/{path}", cluster.hosts[at].address);
    let mut curl = cluster.hosts[0].inside("curl");
    curl.args(["-sk", "--noproxy", "*", "-w", "%{http_code}", &url]);
    match method {
        "HEAD" => curl.arg("-I"),
        _ => curl.args(["-X", method, "-d", body]),
    };
    curl.args([
        "-u",
        &format!("ann:{PASSWORD}"),
        "-H",
        &format!("Content-Type: {MANIFEST}"),
    ]);
    let mut body = printed(curl);
    (body.split_off(body.len() - 3), body)
}

fn await_copies(cluster: &Cluster, path: &str, count: usize) {
    let path = format!("/v2/web/{path}?ns=registry.invalid");
    eventually(&format!("{count} nodes store {path}"), || {
        let stored = cluster
            .hosts
            .iter()
            .filter(|it| it.api("GET", &path, None).unwrap().status == 200)
            .count();
        (stored == count).then_some(()).ok_or(stored.to_string())
    });
}

fn logged_in() -> Cluster {
    let cluster = Cluster::standard()
        .daemon_flag("--registry=:5000")
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let client = &cluster.hosts[0];
    add_user(client, "ann", "operator");
    for manager in &cluster.hosts[..3] {
        eventually("the registry answers", || {
            let login = login(
                client,
                &format!("{}:5000", manager.address),
                "ann",
                PASSWORD,
            );
            (login.code == 0).then_some(()).ok_or(login.stderr)
        });
    }
    cluster
}

#[test]
fn a_deleted_manifest_is_gone_at_every_endpoint_and_then_from_every_node() {
    let mut cluster = logged_in();
    let archive = cluster.dir().join("root.tar");
    std::fs::write(&archive, images::busybox().unwrap()).unwrap();
    let (from, to) = (
        format!("tarball:{}", archive.display()),
        format!("docker://{}:5000/web:v1", cluster.hosts[1].address),
    );
    let push = |cluster: &Cluster| {
        printed(skopeo(
            &cluster.hosts[0],
            &["copy", "--dest-tls-verify=false", &from, &to],
        ))
    };
    push(&cluster);
    let (_, text) = call(&cluster, 0, "GET", "manifests/v1", "");
    let digest = skep_image::digest_of(text.as_bytes());
    let image = format!("manifests/{digest}");

    let mut signature: Value = serde_json::from_str(&text).unwrap();
    let layer = format!(
        "blobs/{}",
        signature["layers"][0]["digest"].as_str().unwrap()
    );
    signature["subject"] = json!({"mediaType": MANIFEST, "digest": digest, "size": text.len()});
    signature["layers"] = json!([]);
    let signed = skep_image::digest_of(signature.to_string().as_bytes());
    let referrer = format!("manifests/{signed}");
    assert_eq!(
        call(&cluster, 1, "PUT", &referrer, &signature.to_string()).0,
        "201"
    );
    let is_listed = |cluster: &Cluster| {
        [0, 1, 2].map(|at| {
            call(cluster, at, "GET", &format!("referrers/{digest}"), "")
                .1
                .contains(&signed)
        })
    };
    assert_eq!(is_listed(&cluster), [true; 3]);
    await_copies(&cluster, &referrer, 2);

    // While a node is down, the deletions cannot be completed.
    cluster.hosts[4].stop();
    let statuses = |cluster: &Cluster| [0, 1, 2].map(|at| call(cluster, at, "GET", &image, "").0);
    for path in [&referrer, &image] {
        assert_eq!(call(&cluster, 2, "DELETE", path, "").0, "202");
    }
    assert_eq!(is_listed(&cluster), [false; 3]);
    assert_eq!(statuses(&cluster), ["404"; 3]);
    eventually("the doctor names the deletion", || {
        let said = cluster.hosts[0].skep(&["swarm", "doctor"]).stdout;
        said.contains("may still be stored")
            .then_some(())
            .ok_or(said)
    });
    push(&cluster);
    assert_eq!(statuses(&cluster), ["200"; 3]);
    cluster.hosts[4].start().unwrap();
    eventually("the node is back", || {
        let states = cluster.hosts[0]
            .docker(&["node", "ls", "--format={{.Status}}"])
            .ok();
        (states.matches("Ready").count() == 5)
            .then_some(())
            .ok_or(states)
    });
    a_push_outlasts_the_deletion_of_its_blobs(&cluster, &image, &text);
    assert_eq!(call(&cluster, 0, "DELETE", &image, "").0, "202");
    for path in [&image, &referrer, &layer] {
        await_copies(&cluster, path, 0);
    }
    the_layers_of_a_failed_replication_are_deleted_too(&cluster);
    a_blob_is_deleted_before_a_dead_node_is_marked_down(&mut cluster);
}

fn a_blob_is_deleted_before_a_dead_node_is_marked_down(cluster: &mut Cluster) {
    let digest = skep_image::digest_of(b"unused");
    assert_eq!(
        call(
            cluster,
            0,
            "POST",
            &format!("blobs/uploads/?digest={digest}"),
            "unused"
        )
        .0,
        "201"
    );
    cluster.hosts[4].kill();
    assert_eq!(
        call(cluster, 1, "DELETE", &format!("blobs/{digest}"), "").0,
        "202"
    );
}

fn a_push_outlasts_the_deletion_of_its_blobs(cluster: &Cluster, image: &str, manifest: &str) {
    let parsed: Value = serde_json::from_str(manifest).unwrap();
    // What another endpoint may send to this one meanwhile.
    let replicate = |method: &str, path: &str, body: &str| {
        let mut curl = cluster.hosts[2].inside("curl");
        curl.args([
            "-so/dev/null",
            "-w%{http_code}",
            "--noproxy",
            "*",
            "-X",
            method,
            "-d",
            body,
        ]);
        curl.args(["-H", &format!("Content-Type: {MANIFEST}"), "--unix-socket"]);
        curl.arg(cluster.hosts[2].socket());
        curl.arg(format!("http://d/v2/web/{path}?ns=registry.invalid"));
        printed(curl)
    };
    for blob in [&parsed["config"], &parsed["layers"][0]] {
        let path = format!("blobs/{}", blob["digest"].as_str().unwrap());
        assert_eq!(call(cluster, 2, "HEAD", &path, "").0, "200");
        assert_eq!(replicate("DELETE", &path, ""), "405");
    }
    assert_eq!(replicate("PUT", image, manifest), "201");
    assert_eq!(call(cluster, 0, "DELETE", image, "").0, "202");
    await_copies(cluster, image, 0);
    assert_eq!(call(cluster, 2, "PUT", image, manifest).0, "201");
}

fn the_layers_of_a_failed_replication_are_deleted_too(cluster: &Cluster) {
    let upload = |number: u32| {
        let content = format!("layer-{number}");
        let digest = skep_image::digest_of(content.as_bytes());
        assert_eq!(
            call(
                cluster,
                0,
                "POST",
                &format!("blobs/uploads/?digest={digest}"),
                &content
            )
            .0,
            "201"
        );
        (
            format!("blobs/{digest}"),
            json!({"mediaType": "text/plain", "digest": digest, "size": content.len()}),
        )
    };
    let (unused, _) = upload(99);
    eventually("a second endpoint has the blob", || {
        let (status, _) = call(cluster, 2, "HEAD", &unused, "");
        (status == "200").then_some(()).ok_or(status)
    });
    assert_eq!(call(cluster, 1, "DELETE", &unused, "").0, "202");
    for at in 0..3 {
        assert_eq!(call(cluster, at, "GET", &unused, "").0, "404");
    }
    let (paths, blobs): (Vec<_>, Vec<_>) = (0..40).map(upload).unzip();
    let manifest = json!({"schemaVersion": 2, "mediaType": MANIFEST, "config": blobs[0], "layers": blobs[1..]}).to_string();
    let image = format!("manifests/{}", skep_image::digest_of(manifest.as_bytes()));
    assert_eq!(call(cluster, 0, "PUT", &image, &manifest).0, "201");
    // Without its first layer, the node refuses the manifest after it has got all others.
    let first = format!("/v2/web/{}?ns=registry.invalid", paths[1]);
    eventually("another node has got the first layer", || {
        let mut answers = cluster.hosts[1..]
            .iter()
            .map(|it| it.api("DELETE", &first, None).unwrap());
        answers
            .any(|it| it.status != 404)
            .then_some(())
            .ok_or(String::new())
    });
    await_copies(cluster, &image, 2);
    for at in 0..3 {
        assert_eq!(call(cluster, at, "DELETE", &paths[0], "").0, "405");
    }
    assert_eq!(call(cluster, 1, "DELETE", &image, "").0, "202");
    for path in &paths {
        await_copies(cluster, path, 0);
    }
}
