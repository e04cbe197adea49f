//! What is said of an image beside it, and read from a registry by third-party programs.

use serde_json::Value;
use skep_testkit::Registry;

use super::{Plugins, Site};

const DOCKERFILE: &str = "FROM busybox:test AS made\nARG BUILDKIT_SBOM_SCAN_STAGE=true\nARG WORD=a\n\
    RUN --mount=type=secret,id=key echo $WORD > /word\nFROM scratch\nCOPY --from=made /word /\nCOPY file /\n";

/// A scanner by BuildKit's protocol: it lists files.
const SCANNER: &str = r#"#!/bin/sh -e
list() { find $1 -type f | sort | sed 's/.*/{"fileName":"&"}/' | paste -sd,; }
say() { printf '{"SPDXID":"SPDXRef-DOCUMENT","files":[%s]}' "$(list $1)" > $BUILDKIT_SCAN_DESTINATION/$(basename $1).spdx.json; }
say $BUILDKIT_SCAN_SOURCE
[ -z "$BUILDKIT_SCAN_SOURCE_EXTRAS" ] || for extra in $BUILDKIT_SCAN_SOURCE_EXTRAS/*; do say $extra; done
"#;

fn registry(site: &Site) -> Registry {
    let host = site.host();
    Registry::start(&host.namespace, "127.0.0.1", &host.dir).unwrap()
}

impl Site {
    /// What a registry has of an image, as buildx shows it.
    fn pushed(&self, name: &str, what: &str) -> Value {
        let format = format!("{{{{json .{what}}}}}");
        let words = ["buildx", "imagetools", "inspect", name, "--format", &format];
        let told = self.run("docker", &words).ok(what);
        serde_json::from_str(&told).unwrap()
    }
}

#[test]
fn images_that_a_build_pushes_say_where_they_come_from() {
    for plugins in [Plugins::OfServers, Plugins::Newest] {
        let site = Site::with(plugins);
        let registry = registry(&site);
        site.write("Dockerfile", DOCKERFILE);
        site.write("file", "text");
        let name = format!("{}/team/app:1", registry.name);
        let other = format!("{}/team/app:latest", registry.name);
        let build = [
            "buildx",
            "build",
            "-t",
            &name,
            "-t",
            &other,
            "--build-arg=WORD=hidden",
        ];
        site.run("docker", &[&build[..], &["--push", "."]].concat())
            .ok("push");
        let index = site.pushed(&name, "Manifest");
        assert_eq!(index["digest"], site.pushed(&other, "Manifest")["digest"]);
        let [image, attestation] = &index["manifests"].as_array().unwrap()[..] else {
            panic!("{index}");
        };
        assert_eq!(image["platform"]["os"], "linux");
        assert_eq!(attestation["platform"]["os"], "unknown");
        let about = &attestation["annotations"];
        assert_eq!(about["vnd.docker.reference.type"], "attestation-manifest");
        assert_eq!(about["vnd.docker.reference.digest"], image["digest"]);
        let said = site.pushed(&name, "Provenance")["SLSA"].clone();
        assert_eq!(said["buildType"], "https://mobyproject.org/buildkit@v1");
        let base = "pkg:docker/busybox@test?platform=linux%2Famd64";
        assert_eq!(said["materials"][0]["uri"], base);
        assert!(!said.to_string().contains("hidden"), "{said}");
        assert_eq!(said["metadata"]["completeness"]["parameters"], false);
        the_api_has_the_statement(&site, &name, &said);

        // The digest is that of the index, here and there; a push by name brings the same once more.
        let digests = site.docker(&format!("image inspect -f {{{{.RepoDigests}}}} {name}"));
        assert!(
            digests.contains(index["digest"].as_str().unwrap()),
            "{digests}"
        );
        site.docker(&format!("push {name}"));
        assert_eq!(site.pushed(&name, "Manifest")["digest"], index["digest"]);

        // So does a build that finds all in the cache.
        site.run("docker", &[&build[..], &["--push", "."]].concat())
            .ok("push again");
        assert_eq!(site.pushed(&name, "Manifest")["digest"], index["digest"]);

        // What a build prints is an image's name here, too.
        let quiet = [&build[..], &["--push", "-q", "."]].concat();
        let printed = site.run("docker", &quiet).ok("quietly");
        site.docker(&format!("image inspect {}", printed.trim()));

        // Whoever does not want that says so.
        let plain = [&build[..], &["--provenance=false", "--push", "."]].concat();
        site.run("docker", &plain).ok("without provenance");
        let manifest = site.pushed(&name, "Manifest");
        assert_eq!(manifest["digest"], image["digest"], "{manifest}");
    }
}

#[test]
fn a_scanner_says_what_is_in_an_image() {
    let site = Site::with(Plugins::Newest);
    let registry = registry(&site);
    site.write("scanner/scan", SCANNER);
    let text = "FROM busybox:test\nCOPY --chmod=755 scan /\nENTRYPOINT [\"/scan\"]\n";
    site.write("scanner/Dockerfile", text);
    site.docker("buildx build -t scanner scanner");
    site.write("Dockerfile", DOCKERFILE);
    site.write("file", "text");
    let name = format!("{}/team/app:1", registry.name);
    let asked = [
        "buildx",
        "build",
        "--sbom=generator=scanner",
        "--provenance=mode=max",
    ];
    let push = [
        &asked[..],
        &["-t", &name, "--build-arg=WORD=seen", "--push", "."],
    ]
    .concat();
    site.run("docker", &push).ok("push");
    let found = site.pushed(&name, "SBOM");
    let files = |found: &Value| -> Vec<String> {
        let files = found["files"].as_array().unwrap().iter();
        files
            .map(|file| file["fileName"].as_str().unwrap().to_owned())
            .collect()
    };
    let expected = ["/run/src/core/sbom/file", "/run/src/core/sbom/word"];
    assert_eq!(files(&found["SPDX"]), expected);
    let stage = files(&found["AdditionalSPDXs"][0]);
    assert!(
        stage.contains(&"/run/src/extras/sbom-made/word".to_owned()),
        "{stage:?}"
    );

    let said = site.pushed(&name, "Provenance")["SLSA"].clone();
    let request = &said["invocation"]["parameters"];
    assert_eq!(request["args"]["build-arg:WORD"], "seen");
    assert_eq!(request["secrets"][0]["id"], "key");
    let run = &said["buildConfig"]["llbDefinition"][1]["op"]["Op"]["exec"];
    assert_eq!(run["meta"]["args"][2], "echo $WORD > /word");
    let own = &said["metadata"]["https://mobyproject.org/buildkit@v1#metadata"];
    let place = &own["source"]["locations"]["step1"]["locations"][0]["ranges"][0];
    assert_eq!(place["start"]["line"], 4);

    // Among files they are files, each about all the others.
    site.run("docker", &[&asked[..], &["-o", "out", "."]].concat())
        .ok("to a folder");
    let read = |file: &str| {
        let text = std::fs::read(site.context.path().join("out").join(file)).unwrap();
        serde_json::from_slice::<Value>(&text).unwrap()
    };
    let provenance = read("provenance.json");
    assert_eq!(
        provenance["predicateType"],
        "https://slsa.dev/provenance/v0.2"
    );
    assert_eq!(provenance["subject"][0]["name"], "file");
    let digest = "982d9e3eb996f559e633f4d194def3761d909f5a3b647d1a851fead67c32c9d1";
    assert_eq!(
        provenance["subject"][0]["digest"]["sha256"], digest,
        "of \"text\""
    );
    assert_eq!(
        read("sbom.spdx.json")["predicateType"],
        "https://spdx.dev/Document"
    );
}

fn the_api_has_the_statement(site: &Site, name: &str, provenance: &Value) {
    let list = |query: &str| {
        let path = format!("/images/{name}/attestations?{query}");
        site.host().api("GET", &path, None).unwrap().json()
    };
    assert_eq!(
        list("statement=1")[0]["Statement"]["predicate"],
        *provenance
    );
    let short = list("")[0].take();
    assert!(
        short["Statement"].is_null() && short["Descriptor"]["digest"].is_string(),
        "{short}"
    );
    assert_eq!(
        list(&format!(
            "type={}",
            short["PredicateType"].as_str().unwrap()
        ))[0],
        short
    );
    assert_eq!(list("type=other"), serde_json::json!([]));
}
