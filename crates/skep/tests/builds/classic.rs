//! Clients that know nothing of BuildKit: docker-py, curl, and Docker's command line without it.

use serde_json::Value;

use super::Site;

const DOCKERFILE: &str = "FROM busybox:test\nARG WORD=none\nLABEL a=b\nRUN echo $WORD > /word\n";

#[test]
fn clients_without_buildkit_build_too() {
    let site = Site::start();
    site.write("Dockerfile", DOCKERFILE);
    let mut command = site.command("docker", &["build", "-t", "old", "--build-arg=WORD=x", "."]);
    command.env("DOCKER_BUILDKIT", "0");
    let told = super::said(command).ok("the classic builder");
    for text in [
        "Step 1/4 : FROM busybox:test",
        "Step 2/4 : ARG WORD=none",
        "Step 3/4 : LABEL a=b",
        "Step 4/4 : RUN echo $WORD > /word",
        "Successfully built",
        "Successfully tagged old:latest",
    ] {
        assert!(told.contains(text), "{text}\n{told}");
    }
    // Nothing came from a registry.
    assert!(!told.contains("Download"), "{told}");
    assert_eq!(site.output("old", "cat /word"), "x\n");

    let python = skep_testkit::tool("clients/bin/python")
        .display()
        .to_string();
    let script = "import docker, sys\n\
        client = docker.from_env(version='auto')\n\
        image, log = client.images.build(path='.', tag='py:1', buildargs={'WORD': 'y'}, labels={'c': 'd'}, rm=True)\n\
        assert image.tags == ['py:1'], image.tags\n\
        assert image.labels == {'a': 'b', 'c': 'd'}, image.labels\n\
        try:\n    client.images.build(path='.', dockerfile='none')\n\
        except docker.errors.DockerException as error:\n    print(error)\n";
    let told = site.run(&python, &["-c", script]).ok("docker-py");
    assert!(told.contains("none"), "{told}");
    assert_eq!(site.output("py:1", "cat /word"), "y\n");

    // A Dockerfile alone, as it is.
    let socket = site.host().socket().display().to_string();
    let words = [
        "-sN",
        "--unix-socket",
        &socket,
        "-XPOST",
        "--data-binary",
        "@Dockerfile",
        "http://d/build?t=curl&q=1",
    ];
    let told = site.run("curl", &words).ok("curl");
    let line: Value = serde_json::from_str(told.trim()).unwrap();
    assert!(
        line["stream"].as_str().unwrap().starts_with("sha256:"),
        "{told}"
    );
    let words = [
        "-s",
        "--unix-socket",
        &socket,
        "-XPOST",
        "http://d/build?squash=1",
    ];
    assert!(
        site.run("curl", &words)
            .ok("curl")
            .contains("squash is not supported")
    );
}
