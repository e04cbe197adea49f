//! The cache, mounts, secrets, failures, and what a cancelled build leaves.

use std::time::Duration;

use skep_build::PruneOptions;
use skep_objects::ErrorKind;

use crate::bench::{Bench, request};

#[tokio::test(flavor = "multi_thread")]
async fn the_cache_goes_by_content_and_survives_the_daemon() {
    let bench = Bench::new().await;
    let text = "FROM busybox\nRUN echo one > /one\nCOPY a /a\nRUN cat /a > /b\nCMD [\"x\"]\n";
    let first = bench.build("t", &[("Dockerfile", text), ("a", "1")]).await;
    first.result.unwrap();
    let id = bench.image("t").id().to_owned();
    let again = bench.build("t", &[("Dockerfile", text), ("a", "1")]).await;
    assert_eq!(again.done(), [""; 0], "times do not count");
    assert_eq!(bench.image("t").id(), id);
    let changed = bench.build("t", &[("Dockerfile", text), ("a", "2")]).await;
    assert_eq!(changed.done(), ["[3/4] COPY a /a", "[4/4] RUN cat /a > /b"]);
    assert_eq!(bench.files("t").read_to_string("/b").unwrap(), "2");
    let bench = bench.again().await;
    let later = bench.build("t", &[("Dockerfile", text), ("a", "2")]).await;
    assert_eq!(later.done(), [""; 0]);
    let entries = bench.builder.cache_entries().await;
    assert!(
        entries.iter().all(|entry| !entry.is_in_use) && entries.len() == 5,
        "{entries:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn images_stay_whole_when_the_cache_goes() {
    let bench = Bench::new().await;
    let text = "FROM busybox\nRUN echo kept > /kept\n";
    bench
        .build("t", &[("Dockerfile", text)])
        .await
        .result
        .unwrap();
    let options = PruneOptions {
        all: true,
        ..PruneOptions::default()
    };
    let pruned = bench.builder.prune(options).await.unwrap();
    assert_eq!(pruned.entries.len(), 1);
    assert_eq!(bench.files("t").read_to_string("/kept").unwrap(), "kept\n");
    let bench = bench.again().await;
    assert_eq!(bench.files("t").read_to_string("/kept").unwrap(), "kept\n");
    bench.engine.images().remove("t", false).unwrap();
    let images = bench.dir.path().join("data/image/layers");
    assert_eq!(
        std::fs::read_dir(images).unwrap().count(),
        1,
        "only busybox's"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn layers_that_are_alike_can_be_mounted() {
    let bench = Bench::new().await;
    let text = "FROM busybox\nWORKDIR /etc\nRUN true\nWORKDIR /etc\nRUN true\n";
    bench
        .build("t", &[("Dockerfile", text)])
        .await
        .result
        .unwrap();
    let text = "FROM t\nRUN test -e /etc/passwd && echo ok\n";
    let built = bench.build("u", &[("Dockerfile", text)]).await;
    built.result.as_ref().unwrap();
    assert_eq!(built.output(), "ok\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn secrets_are_seen_by_their_step_and_kept_nowhere() {
    let bench = Bench::new().await;
    let text = "FROM busybox\n\
                RUN --mount=type=secret,id=s,uid=7 stat -c %u /run/secrets/s && wc -c < /run/secrets/s\n\
                RUN --mount=type=secret,id=s,env=S test ${#S} = 8\n\
                RUN --mount=type=secret,id=none test ! -e /run/secrets/none\n\
                RUN test ! -e /run/secrets/s && ls -a /run | wc -l\n";
    let mut client = bench.client(&[("Dockerfile", text)]);
    client.secrets.insert("s".to_owned(), b"honeypot".to_vec());
    let built = bench.build_with(client, request("t", &[])).await;
    built.result.as_ref().unwrap();
    assert_eq!(built.output(), "7\n8\n2\n");
    let found = std::process::Command::new("grep")
        .args(["-rls", "--", "honeypot"])
        .arg(bench.dir.path().join("data"))
        .output()
        .unwrap();
    assert_eq!(String::from_utf8_lossy(&found.stdout), "");
    let text = "FROM busybox\nRUN --mount=type=secret,id=none,required true\n";
    let failed = bench
        .build("t", &[("Dockerfile", text)])
        .await
        .result
        .unwrap_err();
    assert!(failed.to_string().contains("secret none: not found"));
}

#[tokio::test(flavor = "multi_thread")]
async fn mounts_leave_no_trace_and_caches_stay() {
    let bench = Bench::new().await;
    let text = |number: u32| {
        format!(
            "FROM busybox AS from\nRUN mkdir -p /d/e && echo f > /d/e/f\nFROM busybox\n\
             RUN --mount=type=cache,target=/root/.cache/x --mount=type=tmpfs,target=/mem \
             --mount=from=from,source=/d,target=/src --mount=target=/ctx,rw \
             echo {number} >> /root/.cache/x/log; cat /root/.cache/x/log /src/e/f /ctx/a; \
             echo w > /ctx/new; touch /mem/x; ! touch /src/x 2> /dev/null\n"
        )
    };
    let build = async |number| {
        let text = text(number);
        let built = bench
            .build("t", &[("Dockerfile", &text), ("a", "ctx\n")])
            .await;
        built.result.as_ref().unwrap();
        built.output()
    };
    assert_eq!(build(1).await, "1\nf\nctx\n");
    assert_eq!(build(2).await, "1\n2\nf\nctx\n");
    let files = bench.files("t");
    for path in ["/mem", "/src", "/ctx", "/root/.cache"] {
        assert_eq!(files.lookup(path), None, "{path}");
    }
    let entries = bench.builder.cache_entries().await;
    assert!(entries.iter().any(|entry| entry.kind == "exec.cachemount"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failure_names_its_lines_and_its_exit_code() {
    let bench = Bench::new().await;
    let text = "FROM busybox\nRUN echo said \\\n  && exit 7\n";
    let failed = bench.build("t", &[("Dockerfile", text)]).await;
    assert_eq!(failed.output(), "said\n");
    let error = failed.result.unwrap_err();
    let expect =
        "process \"/bin/sh -c echo said   && exit 7\" did not complete successfully: exit code: 7";
    assert_eq!(error.to_string(), expect);
    let location = error.location().unwrap();
    assert_eq!((location.lines.first, location.lines.last), (2, 3));
    let excerpt = skep_dockerfile::excerpt(&location.file, &location.text, location.lines);
    assert!(excerpt.contains("   2 | >>> RUN echo said"));
    let check = async |text: &str, expect: &str| {
        let error = bench
            .build("t", &[("Dockerfile", text)])
            .await
            .result
            .unwrap_err();
        assert!(error.to_string().contains(expect), "{error}");
        error.kind()
    };
    check(
        "FROM busybox\nRUNN x",
        "unknown instruction: RUNN (did you mean RUN?)",
    )
    .await;
    let kind = check("FROM busybox\nCOPY none /", "\"/none\": not found").await;
    assert_eq!(kind, ErrorKind::NotFound);
    let dir = bench.dir.path().join("data/build/scratch");
    assert_eq!(std::fs::read_dir(dir).unwrap().count(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_build_that_is_dropped_leaves_nothing() {
    let bench = Bench::new().await;
    let text = "FROM busybox\nRUN echo begun; sleep 1000\n";
    let client = bench.client(&[("Dockerfile", text)]);
    let (sender, mut events) = tokio::sync::mpsc::unbounded_channel();
    let build = bench
        .builder
        .build(request("t", &[]), std::sync::Arc::new(client), sender);
    let started = async {
        while let Some(event) = events.recv().await {
            if matches!(event, skep_build::ProgressEvent::Output { .. }) {
                break;
            }
        }
    };
    tokio::select! {
        built = build => panic!("{built:?}"),
        () = started => {}
    }
    let dirs = ["data/build/scratch", "exec/containers"].map(|dir| bench.dir.path().join(dir));
    let is_empty = || {
        dirs.iter()
            .all(|dir| std::fs::read_dir(dir).unwrap().count() == 0)
    };
    let ended = async {
        while !is_empty() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(10), ended)
        .await
        .expect("nothing is left");
}
