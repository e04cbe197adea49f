//! `docker buildx`, which is `docker build` too.

use std::fs;
use std::io::Write as _;
use std::process::Stdio;
use std::time::{Duration, Instant};

use super::{Plugins, Site, said};

#[test]
fn buildx_builds_caches_and_tells_what_failed() {
    for plugins in [Plugins::OfServers, Plugins::Newest] {
        builds_caches_and_tells_what_failed(&Site::with(plugins));
    }
}

fn builds_caches_and_tells_what_failed(site: &Site) {
    let dockerfile =
        "FROM busybox:test AS base\nCOPY word /word\nRUN echo heard: $(cat /word) | tee /heard\n";
    site.write("Dockerfile", dockerfile);
    site.write("word", "hello");
    let build = [
        "buildx",
        "build",
        "-t",
        "app",
        "--metadata-file=meta.json",
        ".",
    ];
    let first = site.run("docker", &build);
    assert!(first.error.contains("heard: hello"), "{}", first.error);
    first.ok("the first build");
    assert_eq!(site.output("app", "cat /heard"), "heard: hello\n");
    let meta = fs::read_to_string(site.context.path().join("meta.json")).unwrap();
    let image = site.docker("image inspect -f {{.Id}} app");
    assert!(meta.contains(image.trim()), "{meta}\n{image}");

    let again = site.run("docker", &build);
    assert!(
        again.error.matches("CACHED").count() >= 2,
        "{}",
        again.error
    );
    site.write("word", "good bye");
    site.run("docker", &build).ok("after a change");
    assert_eq!(site.output("app", "cat /heard"), "heard: good bye\n");

    site.write(
        "Dockerfile",
        "FROM busybox:test\n\nRUN echo it breaks; exit 3\n",
    );
    let failed = site.run("docker", &["buildx", "build", "."]);
    assert!(!failed.is_ok);
    for text in [
        "it breaks",
        "Dockerfile:3",
        ">>> RUN echo it breaks; exit 3",
        "did not complete successfully: exit code: 3",
    ] {
        assert!(failed.error.contains(text), "{text}\n{}", failed.error);
    }

    let listed = site.docker("buildx ls");
    assert!(listed.contains("linux/amd64"), "{listed}");
    site.docker("buildx inspect");
    assert!(site.docker("buildx du").contains("Reclaimable"));
    site.docker("buildx prune -af");
    assert!(site.docker("system df").contains("Build Cache"));
}

/// `linked` begins with the result of `base`, and `last` with that of `linked`.
const BAKE: &str = r#"
group "default" { targets = ["linked", "last"] }
target "base" {
  dockerfile-inline = "FROM busybox:test\nRUN echo of base > /base\nENV SAID=heard\n"
}
target "linked" {
  contexts = { below = "target:base", lib = "lib" }
  dockerfile-inline = "FROM below\nRUN echo $SAID > /linked\nCOPY --from=below /base /copy\nCOPY --from=lib file /\n"
  tags = ["linked"]
}
target "last" {
  contexts = { linked = "target:linked" }
  dockerfile-inline = "FROM linked\nRUN cat /base /linked /copy /file > /last\n"
  tags = ["last"]
}
target "platforms" {
  dockerfile-inline = "FROM scratch\nARG TARGETARCH\nCOPY $TARGETARCH /\n"
  platforms = ["linux/amd64", "linux/arm64"]
}
target "both" {
  contexts = { below = "target:platforms" }
  dockerfile-inline = "FROM below AS own\nFROM scratch\nCOPY --from=own / /of/\n"
  platforms = ["linux/amd64", "linux/arm64"]
  output = ["out"]
}
"#;

#[test]
fn targets_are_built_upon_each_other() {
    for plugins in [Plugins::OfServers, Plugins::Newest] {
        let site = Site::with(plugins);
        site.write("docker-bake.hcl", BAKE);
        site.write("lib/file", "of lib\n");
        let bake = site.run("docker", &["buildx", "bake"]);
        assert!(!bake.error.contains("error reading"), "{}", bake.error);
        bake.ok("bake");
        let said = site.output("last", "cat /last");
        assert_eq!(said, "of base\nheard\nof base\nof lib\n", "{plugins:?}");
        let again = site.run("docker", &["buildx", "bake"]).error;
        assert!(again.contains("[last 2/2] RUN cat"), "{again}");
        // Only images are reported as if they were new.
        assert_eq!(again.matches("CACHED").count(), 5, "{again}");

        site.write("amd64", "a");
        site.write("arm64", "b");
        site.docker("buildx bake both");
        for (platform, text) in [("linux_amd64/of/amd64", "a"), ("linux_arm64/of/arm64", "b")] {
            let file = site.context.path().join("out").join(platform);
            assert_eq!(fs::read_to_string(file).unwrap(), text);
        }
    }
}

#[test]
fn a_dockerfile_is_asked_without_a_build() {
    let site = Site::with(Plugins::Newest);
    let text = "ARG TAG=test\n# tools has what others need\nFROM busybox:$TAG AS tools\n\
        # WORD is printed\nARG WORD=\"a b\"\nRUN --mount=type=secret,id=key exit 1\nFROM tools\nCMD echo $WORD\n";
    site.write("Dockerfile", text);
    let ask = |call: &str| site.run("docker", &["buildx", "build", call, "."]);
    let checked = ask("--check");
    let expected = "Check complete, 1 warning has been found!\n\n\
        WARNING: JSONArgsRecommended - https://docs.docker.com/go/dockerfile/rule/json-args-recommended/\n\
        CMD in shell form may not receive signals; write it as a JSON array\nDockerfile:8\n";
    assert!(
        !checked.is_ok && checked.out.starts_with(expected),
        "{}",
        checked.out
    );
    assert_eq!(
        ask("--call=outline").ok("outline"),
        "BUILD ARG   VALUE   DESCRIPTION\nTAG         test    \nWORD        a b     is printed\n\n\
         SECRET   REQUIRED\nkey      \n\n"
    );
    assert_eq!(
        ask("--call=targets").ok("targets"),
        "TARGET    DESCRIPTION\ntools     has what others need\n(default) \n"
    );
    let json = ask("--call=targets,format=json").ok("targets as JSON");
    let json: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!(json["targets"][0]["base"], "busybox:$TAG");
    site.write("Dockerfile", "FROM busybox:test\nRUNN x\n");
    let broken = ask("--check");
    let expected = "unknown instruction: RUNN (did you mean RUN?)";
    assert!(
        !broken.is_ok && broken.error.contains(expected),
        "{}",
        broken.error
    );
    site.write("Dockerfile", "FROM busybox:test\n");
    assert_eq!(
        ask("--check").ok("a good one"),
        "Check complete, no warnings found.\n"
    );
}

#[test]
fn a_context_may_have_many_files() {
    let site = Site::start();
    site.write(
        "Dockerfile",
        "FROM scratch AS all\nCOPY files /files\nFROM scratch\nCOPY --from=all /files/7 /\n",
    );
    for number in 0..15_000 {
        site.write(
            &format!("files/{}/{number}", number % 100),
            &number.to_string(),
        );
    }
    site.docker("buildx build -o out .");
    site.write("files/7/7", "changed");
    site.docker("buildx build -o out .");
    let read = |name: &str| fs::read_to_string(site.context.path().join(name)).unwrap();
    assert_eq!(read("out/7"), "changed");
    assert_eq!(read("out/107"), "107");
}

#[test]
fn a_folder_takes_the_cache() {
    let site = Site::start();
    site.write(
        "Dockerfile",
        "FROM busybox:test\nRUN echo 1 > /1\nRUN echo 2 > /2\n",
    );
    let build = |cache: &str| site.run("docker", &["buildx", "build", cache, "-t", "app", "."]);
    build("--cache-to=type=local,dest=cache,mode=max").ok("with a cache");
    site.docker("image rm app");
    site.docker("buildx prune -af");
    let again = build("--cache-from=type=local,src=cache");
    assert_eq!(again.error.matches("CACHED").count(), 2, "{}", again.error);
    again.ok("from the cache");
    assert_eq!(site.output("app", "cat /1 /2"), "1\n2\n");
}

#[test]
fn buildx_brings_secrets_contexts_and_takes_results() {
    let site = Site::start();
    let dockerfile = "FROM busybox:test AS made\n\
        RUN --mount=type=secret,id=key cp /run/secrets/key /key\n\
        COPY --from=other name /name\nFROM scratch\nCOPY --from=made /key /name /out/\n";
    site.write("Dockerfile", dockerfile);
    site.write("key", "secret");
    site.write("other/name", "named");
    site.write("result/old", "stays");
    let build = [
        "buildx",
        "build",
        "--secret=id=key,src=key",
        "--build-context=other=other",
        "-o",
        "result",
        ".",
    ];
    site.run("docker", &build).ok("to a folder");
    let read = |name: &str| fs::read_to_string(site.context.path().join(name)).unwrap();
    assert_eq!(read("result/out/key"), "secret");
    assert_eq!(read("result/out/name"), "named");
    assert_eq!(read("result/old"), "stays");

    // An archive on standard input, and one out.
    let mut command = site.command(
        "docker",
        &["buildx", "build", "-o", "type=tar,dest=out.tar", "-"],
    );
    let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
    let mut archive = tar::Builder::new(Vec::new());
    let text = b"FROM scratch\nCOPY file /\n";
    for (name, text) in [("Dockerfile", &text[..]), ("file", b"sent")] {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o644);
        archive.append_data(&mut header, name, text).unwrap();
    }
    let archive = archive.into_inner().unwrap();
    child.stdin.take().unwrap().write_all(&archive).unwrap();
    assert!(child.wait().unwrap().success());
    let result = fs::read(site.context.path().join("out.tar")).unwrap();
    let mut result = tar::Archive::new(result.as_slice());
    let mut entries = result.entries().unwrap();
    assert!(entries.any(|entry| entry.unwrap().path().unwrap().ends_with("file")));
}

#[test]
fn a_build_ends_with_its_client() {
    let site = Site::start();
    site.write(
        "Dockerfile",
        "FROM busybox:test\nRUN echo begun; sleep 987\n",
    );
    let mut command = site.command("docker", &["buildx", "build", "."]);
    let mut child = command.stderr(Stdio::null()).spawn().unwrap();
    let sleeps = || {
        let all = fs::read_dir("/proc").unwrap().filter_map(Result::ok);
        let lines = all.filter_map(|entry| fs::read(entry.path().join("cmdline")).ok());
        lines.filter(|line| line == b"sleep\0987\0").count()
    };
    let wait = |count: usize| {
        let begun = Instant::now();
        while sleeps() != count {
            assert!(
                begun.elapsed() < Duration::from_secs(20),
                "{} run",
                sleeps()
            );
            std::thread::sleep(Duration::from_millis(50));
        }
    };
    wait(1);
    let pid = i32::try_from(child.id()).unwrap();
    nix::sys::signal::kill(nix::unistd::Pid::from_raw(pid), nix::sys::signal::SIGINT).unwrap();
    child.wait().unwrap();
    wait(0);
    let left = said(site.command("docker", &["ps", "-aq"]));
    assert_eq!(left.ok("ps"), "");
}
