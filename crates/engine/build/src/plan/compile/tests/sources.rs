//! Files that steps get from elsewhere.

use super::*;

#[test]
fn what_is_fetched_has_its_checksum_and_a_name() {
    let fetched = |text: &str| {
        let mut plan = plan(&format!("FROM a\nARG SUM=abc\n{text}"));
        plan.graph.nodes.remove(1).operation
    };
    let download = |text: &str| match fetched(text) {
        Operation::Download { name, checksum, .. } => (name, checksum),
        other => panic!("{other:?}"),
    };
    let digest = format!("sha256:{}", "ab".repeat(32));
    let text = format!("ARG D={digest}\nADD --checksum=$D https://h/d%20e?x=/y /");
    assert_eq!(download(&text), ("d e".to_owned(), digest));
    assert_eq!(download("ADD https://h/ /x").0, "__unnamed__");
    assert_eq!(download("ADD https://h/a/ /x").0, "a");
    let Operation::Git(repository) = fetched("ADD --checksum=$SUM git@h:a.git#v1 /") else {
        panic!("no repository");
    };
    assert_eq!(
        (&*repository.reference, &*repository.checksum),
        ("v1", "abc")
    );
}

#[test]
fn mounts_are_at_the_working_directory_unless_they_say() {
    let mounts = |text: &str| only_run(&plan(&format!("FROM a\nWORKDIR /w\n{text}"))).mounts;
    for text in [
        "type=bind",
        "ro",
        "type=tmpfs",
        "type=cache",
        "from=scratch,src=/o",
    ] {
        assert_eq!(
            mounts(&format!("RUN --mount={text} x"))[0].0,
            "/w",
            "{text}"
        );
    }
    let all = mounts("RUN --mount=type=secret,id=s,env=S --mount=type=ssh --mount=target=b x");
    let targets: Vec<&str> = all.iter().map(|(target, _)| target.as_str()).collect();
    assert_eq!(targets, ["", "/run/buildkit/ssh_agent.0", "/w/b"]);
}

#[test]
fn a_stage_knows_which_one_is_built() {
    let stage = |text: &str, target: &str| {
        let options = BuildOptions {
            target: target.to_owned(),
            ..BuildOptions::default()
        };
        let text = format!("FROM a{text}\nARG TARGETSTAGE\nRUN x\n");
        let plan = plan_with(&text, &options, json!({"Env": ["PATH=/p"]})).unwrap();
        only_run(&plan).env.pop().unwrap()
    };
    assert_eq!(stage("", ""), "TARGETSTAGE=default");
    assert_eq!(stage(" AS Last", ""), "TARGETSTAGE=last");
    assert_eq!(stage(" AS b", "0"), "TARGETSTAGE=0");
}

#[test]
fn a_context_is_used_as_far_as_it_is_named() {
    let paths = |text: &str| {
        let plan = plan(text);
        let is_folder = |node: &Node| matches!(node.operation, Operation::Folder(_));
        let folder = plan
            .graph
            .nodes
            .iter()
            .position(is_folder)
            .expect("a folder");
        plan.graph.paths_of(folder)
    };
    assert_eq!(
        paths("FROM a\nCOPY a ./b/ /c/\nCOPY d* /\n"),
        ["a", "b", "d*"]
    );
    assert_eq!(paths("FROM a\nCOPY a /\nCOPY . /\n"), [""; 0]);
    let text = "FROM a\nRUN --mount=target=/x,source=src y\n";
    assert_eq!(paths(text), ["src"]);
}

#[test]
fn platforms_share_the_steps_of_the_host() {
    let options = BuildOptions {
        platforms: vec![Platform::host(), Platform::parse("linux/riscv64").unwrap()],
        ..BuildOptions::default()
    };
    let text = "FROM --platform=$BUILDPLATFORM a AS build\nRUN make\nFROM scratch\nCOPY --from=build /x /\n";
    let plan = plan_with(text, &options, json!({})).unwrap();
    assert_eq!(plan.images.len(), 2);
    let runs = plan
        .graph
        .nodes
        .iter()
        .filter(|node| node.name.contains("make"));
    assert_eq!(runs.count(), 1);
}

#[test]
fn a_scanner_looks_at_what_the_dockerfile_says() {
    let text = "FROM a AS one\nARG BUILDKIT_SBOM_SCAN_STAGE=two,one\nRUN x\nFROM one AS other\nRUN y\n\
        FROM scratch\nARG BUILDKIT_SBOM_SCAN_CONTEXT=true\nCOPY --from=one /x /\nCOPY --from=other /y /\n";
    let plan = plan(text);
    let scans = plan.images[0].scans.iter();
    let scans: Vec<&str> = scans.map(|(name, _)| name.as_str()).collect();
    assert_eq!(scans, ["one", "context"]);
    let env: Vec<String> = plan
        .graph
        .nodes
        .iter()
        .flat_map(|node| match &node.operation {
            Operation::Run(run) => run.env.clone(),
            _ => Vec::new(),
        })
        .collect();
    assert!(!env.iter().any(|pair| pair.contains("SBOM")), "{env:?}");
}

#[test]
fn long_chains_of_stages_are_planned_or_refused_without_deep_recursion() {
    let chain: String = (0..5000)
        .map(|stage| format!("FROM s{stage} AS s{}\n", stage + 1))
        .collect();
    let chain = format!("FROM scratch AS s0\n{chain}");
    assert_eq!(plan(&chain).images.len(), 1);
    // Only the trigger refers to the chain.
    let text = format!("{chain}FROM scratch AS base\nONBUILD COPY --from=s5000 / /\nFROM base\n");
    let error = plan_with(&text, &BuildOptions::default(), json!({})).unwrap_err();
    assert!(
        error.contains("too many stages depend on each other"),
        "{error}"
    );
}
