mod sources;

use super::*;
use crate::plan::RunStep;

/// An image that says this of itself.
fn known(config: Value) -> KnownImages {
    let Value::Object(config) = config else {
        panic!("no object")
    };
    let image = BaseImage {
        id: "sha256:1".to_owned(),
        reference: "docker.io/library/a:latest".to_owned(),
        config: ImageConfig {
            config: Some(config),
            ..ImageConfig::default()
        },
        ..BaseImage::default()
    };
    let request = ImageRequest {
        name: "a".to_owned(),
        platform: Platform::host().to_string(),
    };
    KnownImages::from([(request, Arc::new(image))])
}

fn plan_with(text: &str, options: &BuildOptions, config: Value) -> Result<Plan, String> {
    let file = Dockerfile::parse(text).unwrap_or_else(|error| panic!("{error}"));
    compile(&file, options, &known(config)).map_err(|error| match error {
        PlanError::Failed(lines, error) => format!("{}: {error}", lines.first),
        PlanError::Missing(images) => format!("missing {}", images[0].name),
    })
}

fn plan(text: &str) -> Plan {
    plan_with(text, &BuildOptions::default(), json!({})).unwrap_or_else(|error| panic!("{error}"))
}

fn names(plan: &Plan) -> Vec<&str> {
    let names = plan.graph.nodes.iter().map(|node| node.name.as_str());
    names.filter(|name| !name.is_empty()).collect()
}

fn history(text: &str) -> Vec<String> {
    let plan = plan(text);
    plan.images[0]
        .history
        .iter()
        .map(|step| step.text.clone())
        .collect()
}

fn only_run(plan: &Plan) -> RunStep {
    let mut runs = plan
        .graph
        .nodes
        .iter()
        .filter_map(|node| match &node.operation {
            Operation::Run(run) => Some((**run).clone()),
            _ => None,
        });
    runs.next().expect("a RUN")
}

#[test]
fn steps_are_called_as_buildkit_calls_them() {
    let text =
        "FROM a AS build\nWORKDIR /w\nARG X=1\nRUN make $X\nFROM a\nCOPY --from=build /w /\n";
    assert_eq!(
        names(&plan(text)),
        [
            "[build 1/3] FROM docker.io/library/a:latest",
            "[build 2/3] WORKDIR /w",
            "[build 3/3] RUN make 1",
            "[stage-1 2/2] COPY --from=build /w /",
        ]
    );
    let text = "FROM a\nCOPY <<EOF /x\n1\n2\nEOF\n";
    assert_eq!(names(&plan(text))[1], "[2/2] COPY <<EOF /x (1...)");
}

#[test]
fn the_history_reads_as_dockerds() {
    let text = "FROM a\nARG V=1\nENV A=x B=\"y z\"\nLABEL l=$A\nRUN make\nWORKDIR /w\nCOPY a b c/\n\
                EXPOSE 80 53/udp\nUSER me\nVOLUME /d\nSHELL [\"/bin/bash\", \"-c\"]\nCMD run\n\
                ENTRYPOINT [\"e\"]\nSTOPSIGNAL SIGINT\nHEALTHCHECK --interval=5s --retries=3 CMD ok\n";
    assert_eq!(
        history(text),
        [
            "ARG V=1",
            "ENV A=x B=y z",
            "LABEL l=x",
            "RUN |1 V=1 /bin/sh -c make # buildkit",
            "WORKDIR /w",
            "COPY a b c/ # buildkit",
            "EXPOSE [53/udp 80/tcp]",
            "USER me",
            "VOLUME [/d]",
            "SHELL [/bin/bash -c]",
            "CMD [\"/bin/bash\" \"-c\" \"run\"]",
            "ENTRYPOINT [\"e\"]",
            "STOPSIGNAL SIGINT",
            "HEALTHCHECK &{[\"CMD-SHELL\" \"ok\"] \"5s\" \"0s\" \"0s\" \"0s\" '\\x03'}",
        ]
    );
}

#[test]
fn arguments_come_from_the_user_the_top_or_their_default() {
    let options = BuildOptions {
        arguments: [("U".to_owned(), "user".to_owned())].into(),
        ..BuildOptions::default()
    };
    let text = "ARG TOP=top\nARG BASE=a\nFROM $BASE\nARG TOP\nARG U=default\nARG D=${TOP}-x\nARG N\n\
                ARG TARGETOS\nENV E=$U\nRUN x\n";
    let plan = plan_with(text, &options, json!({"Env": ["PATH=/p"]})).unwrap();
    let run = only_run(&plan);
    assert_eq!(
        run.env,
        [
            "PATH=/p",
            "TOP=top",
            "U=user",
            "D=top-x",
            "TARGETOS=linux",
            "E=user"
        ]
    );
    assert_eq!(plan.images[0].config["Env"], json!(["PATH=/p", "E=user"]));
}

#[test]
fn here_documents_are_scripts_or_input_of_the_shell() {
    let args = |text: &str| only_run(&plan(&format!("FROM a\n{text}"))).args;
    assert_eq!(args("RUN <<EOF\na\nb\nEOF"), ["/bin/sh", "-c", "a\nb\n"]);
    assert_eq!(
        args("RUN cat <<EOF > /x\r\na\r\nEOF\r\n"),
        ["/bin/sh", "-c", "cat <<EOF > /x\na\nEOF"]
    );
    assert_eq!(
        args("RUN <<EOF\n#!/bin/env x\ny\nEOF"),
        ["/bin/sh", "-c", "/dev/pipes/EOF"]
    );
    let plan = plan("FROM a\nARG X=1\nCOPY <<A <<\"B\" /d/\n$X \"q\" don't \\$X\nA\n$X\nB\n");
    let Operation::Copy(copy) = &plan.graph.nodes[1].operation else {
        panic!("no COPY");
    };
    assert_eq!(copy.texts[0].text, "1 \"q\" don't $X\n");
    assert_eq!(copy.texts[1].text, "$X\n");
}

#[test]
fn a_base_image_may_ask_for_steps() {
    let config = json!({"OnBuild": ["RUN first", "ENV A=1"], "Cmd": ["old"], "WorkingDir": "/w"});
    let text = "FROM a\nENTRYPOINT [\"e\"]\nWORKDIR sub\n";
    let plan = plan_with(text, &BuildOptions::default(), config).unwrap();
    assert_eq!(only_run(&plan).args[2], "first");
    let config = &plan.images[0].config;
    assert_eq!(config.get("OnBuild"), None);
    assert_eq!(config.get("Cmd"), None, "it was for the old entry point");
    assert_eq!(config["WorkingDir"], "/w/sub");
}

#[test]
fn only_what_the_target_needs_is_planned() {
    let text = "FROM a AS one\nRUN 1\nFROM none AS two\nRUN 2\nFROM one AS three\nRUN 3\n";
    let options = |target: &str| BuildOptions {
        target: target.to_owned(),
        ..BuildOptions::default()
    };
    let planned = |target: &str| plan_with(text, &options(target), json!({}));
    assert_eq!(names(&planned("").unwrap()).len(), 3);
    assert_eq!(planned("two").unwrap_err(), "missing none");
    assert_eq!(
        planned("thre").unwrap_err(),
        "0: target stage \"thre\" could not be found (did you mean three?)"
    );
    assert_eq!(names(&planned("0").unwrap()).len(), 2);
}

#[test]
fn mistakes_have_their_line() {
    let check = |text: &str, expect: &str| {
        let error = plan_with(text, &BuildOptions::default(), json!({})).unwrap_err();
        assert!(error.contains(expect), "{error}");
    };
    check(
        "FROM a\nRUN --network=host x",
        "2: network.host is not allowed",
    );
    check(
        "FROM a\nRUN --security=insecure x",
        "security.insecure is not allowed",
    );
    check(
        "FROM a AS t\nCOPY --from=b /x /\nFROM a AS b\nFROM t",
        "2: cannot copy from stage \"b\", it needs to be defined before current stage \"t\"",
    );
    check(
        "FROM a AS t\nRUN --mount=from=b,target=/b x\nFROM a AS b\nFROM t",
        "2: cannot mount from stage \"b\" to \"/b\"",
    );
    check(
        "FROM a AS b\nCOPY --from=b /x /",
        "2: circular dependency detected on stage: b",
    );
    check("FROM a\nCOPY --from=3 /x /", "2: invalid stage index 3");
    check(
        "FROM a\nRUN --mount=type=tmpfs x",
        "invalid mount target \"/\"",
    );
    check(
        "FROM a\nCOPY http://h/a /",
        "source can't be a URL for COPY",
    );
    check(
        "FROM a\nADD --checksum=sha256:1 http://h/a /",
        "invalid checksum digest format",
    );
    check(
        "FROM a\nADD --checksum=x a /",
        "2: checksum requires HTTP(S) or Git sources",
    );
    check("FROM a\nENV A=${B?none}", "2: failed to process");
    check("FROM $X", "base name ($X) should not be blank");
    check("FROM a\nCOPY --from=$X a b", "not supported for --from");
    let plan = plan("FROM a\nRUN echo\nWORKDIR $NONE/x\n");
    assert_eq!(plan.warnings[0].rule, "UndefinedVar");
}
