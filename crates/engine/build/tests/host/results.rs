//! What comes of a build: images as dockerd makes them, files and archives.

use std::os::unix::fs::MetadataExt;

use skep_build::request::Export;

use crate::bench::{Bench, request};

#[tokio::test(flavor = "multi_thread")]
async fn an_image_reads_as_one_of_dockerds() {
    let bench = Bench::new().await;
    let text = "FROM busybox\nENV A=1\nRUN echo x > /x && rm -r /tmp\nENTRYPOINT [\"cat\"]\n";
    let built = bench
        .build("t:1,example.com/u:2", &[("Dockerfile", text)])
        .await;
    let attributes = built.result.unwrap().attributes;
    let image = bench.image("example.com/u:2");
    assert_eq!(attributes["containerimage.config.digest"], image.id());
    assert_eq!(image.repo_tags(), ["t:1", "example.com/u:2"]);
    let history = image.config.history.iter().skip(1);
    let history: Vec<_> = history
        .map(|entry| (entry.created_by.as_str(), entry.empty_layer))
        .collect();
    assert_eq!(
        history,
        [
            ("ENV A=1", true),
            ("RUN /bin/sh -c echo x > /x && rm -r /tmp # buildkit", false),
            ("ENTRYPOINT [\"cat\"]", true),
        ]
    );
    assert_eq!(image.record.layers.len(), 2);
    assert_eq!(bench.files("t:1").lookup("/tmp"), None);
    // What is saved is what its digests say.
    let mut archive = bench
        .engine
        .images()
        .save_stream(vec!["t:1".to_owned()])
        .unwrap();
    let mut bytes = Vec::new();
    tokio::io::AsyncReadExt::read_to_end(&mut archive, &mut bytes)
        .await
        .unwrap();
    let other = Bench::new().await;
    let images = other.engine.images().clone();
    let load = move || {
        let quiet = skep_image::Progress::none();
        images.load(&bytes[..], None, &quiet, &quiet).unwrap()
    };
    assert_eq!(
        skep_async::spawn_blocking(load).await.unwrap(),
        [image.id()]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn files_and_archives_go_to_the_client() {
    let bench = Bench::new().await;
    let text = "FROM busybox AS b\nRUN echo x > /x\nFROM scratch\nCOPY --from=b /x /d/\n";
    let client = bench.client(&[("Dockerfile", text)]);
    let out = client.out.clone();
    let export = |kind: &str| Export {
        kind: kind.to_owned(),
        attributes: [("name".to_owned(), "n:1".to_owned())].into(),
    };
    let mut build_request = request("", &[]);
    build_request.exports = vec![
        Export {
            attributes: Default::default(),
            ..export("local")
        },
        Export {
            attributes: Default::default(),
            ..export("tar")
        },
        export("oci"),
    ];
    bench
        .build_with(client, build_request)
        .await
        .result
        .unwrap();
    assert_eq!(std::fs::read(out.join("0/d/x")).unwrap(), b"x\n");
    let names = |file: &str| -> Vec<String> {
        let mut tar = tar::Archive::new(std::fs::File::open(out.join(file)).unwrap());
        let entries = tar.entries().unwrap();
        entries
            .map(|entry| entry.unwrap().path().unwrap().display().to_string())
            .collect()
    };
    assert_eq!(names("1.tar"), ["d/", "d/x"]);
    assert!(names("2.tar").contains(&"index.json".to_owned()));
    assert!(
        bench.engine.images().resolve("n:1").is_err(),
        "it was for the client only"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_prune_does_not_remove_an_image_that_is_being_exported() {
    let bench = Bench::new().await;
    let images = bench.engine.images().clone();
    let builds = skep_async::spawn(async move {
        for round in 0..10 {
            let content = round.to_string();
            let files = [("Dockerfile", "FROM scratch\nCOPY a /\n"), ("a", &content)];
            let mut build_request = request("t", &[]);
            let archive = Export {
                kind: "oci".to_owned(),
                attributes: Default::default(),
            };
            build_request.exports.insert(0, archive);
            let built = bench.build_with(bench.client(&files), build_request).await;
            built.result.unwrap();
            let file = bench.files("t").lookup("/a").unwrap();
            assert_eq!(std::fs::read_to_string(file).unwrap(), content);
        }
        bench
    });
    while !builds.is_finished() {
        images.prune(false, |_| false).unwrap();
    }
    builds.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn owners_and_modes_are_as_asked() {
    let bench = Bench::new().await;
    let text = "FROM busybox\nUSER node\nWORKDIR /home/node/app\nCOPY --chown=node:web --chmod=640 a .\n\
                ADD --chown=33 a b /d/\nCOPY --link a /l/a\nCOPY a /var/run/x/\n";
    let built = bench
        .build("t", &[("Dockerfile", text), ("a", "1"), ("b", "2")])
        .await;
    built.result.unwrap();
    let files = bench.files("t");
    let stat = |path: &str| {
        let meta =
            std::fs::symlink_metadata(files.lookup(path).unwrap_or_else(|| panic!("{path}")));
        let meta = meta.unwrap();
        (meta.uid(), meta.gid(), meta.mode() & 0o7777)
    };
    assert_eq!(stat("/home/node/app"), (1000, 1000, 0o755));
    assert_eq!(stat("/home/node/app/a"), (1000, 33, 0o640));
    assert_eq!(stat("/d/b"), (33, 33, 0o644));
    assert_eq!(stat("/l/a"), (0, 0, 0o644));
    assert_eq!(stat("/run/x/a"), (0, 0, 0o644));
}

/// What dockerd does with `SOURCE_DATE_EPOCH`.
#[tokio::test(flavor = "multi_thread")]
async fn a_build_with_a_time_of_its_own_gives_it_to_files() {
    const TIME: i64 = 1_600_000_000;
    let bench = Bench::new().await;
    let text = "FROM busybox\nCOPY a /\nWORKDIR /w/x\n";
    let client = bench.client(&[("Dockerfile", text), ("a", "1")]);
    let out = client.out.clone();
    let mut build_request = request("t", &[("build-arg:SOURCE_DATE_EPOCH", "1600000000")]);
    let kinds = ["local", "tar"].map(str::to_owned);
    build_request.exports.extend(kinds.map(|kind| Export {
        kind,
        ..Export::default()
    }));
    let built = bench.build_with(client, build_request).await;
    built.result.unwrap();
    let dir = bench.files("t").lookup("/w/x").unwrap();
    assert_eq!(std::fs::metadata(dir).unwrap().mtime(), TIME);
    // Files outside of an image have no other time, those of the base neither.
    for path in ["1/a", "1/etc/passwd", "1/bin/sh", "1/w"] {
        let meta = std::fs::symlink_metadata(out.join(path)).unwrap();
        assert_eq!(meta.mtime(), TIME, "{path}");
    }
    let mut tar = tar::Archive::new(std::fs::File::open(out.join("2.tar")).unwrap());
    for entry in tar.entries().unwrap() {
        let entry = entry.unwrap();
        let time = i64::try_from(entry.header().mtime().unwrap()).unwrap();
        assert_eq!(time, TIME, "{:?}", entry.path());
    }
    // The cache keeps the times that it had.
    let base = bench.files("busybox").lookup("/etc/passwd").unwrap();
    assert_eq!(std::fs::metadata(base).unwrap().mtime(), 0);
}
