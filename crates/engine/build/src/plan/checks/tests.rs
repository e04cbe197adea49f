//! What dockerd 28.5 finds in the same Dockerfiles by `docker build --check`, but for names of variables with
//! `file` and `version`, which later ones let pass. The wording of the messages is skep's.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Map;
use skep_image::ImageConfig;

use super::*;
use crate::plan::{BaseImage, ImageRequest, KnownImages, PlanError, compile};

/// Every image is one for amd64.
fn base(request: &ImageRequest) -> (ImageRequest, Arc<BaseImage>) {
    let image = BaseImage {
        id: request.name.clone(),
        reference: request.name.clone(),
        config: ImageConfig {
            os: "linux".to_owned(),
            architecture: "amd64".to_owned(),
            config: Some(Map::new()),
            ..ImageConfig::default()
        },
        ..BaseImage::default()
    };
    (request.clone(), Arc::new(image))
}

fn found(text: &str, ignored: &str, arguments: &[(&str, &str)]) -> Vec<String> {
    let mut file = Dockerfile::parse(text).unwrap();
    let pair = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    let arguments: BTreeMap<_, _> = arguments.iter().map(pair).collect();
    if let Some(rules) = arguments.get("BUILDKIT_DOCKERFILE_CHECK") {
        file.lint_rules
            .replace(skep_dockerfile::lint::LintRules::parse(rules).unwrap());
    }
    let options = BuildOptions {
        arguments,
        platforms: vec![Platform::parse("linux/amd64").unwrap()],
        plans_all_stages: true,
        ..BuildOptions::default()
    };
    let mut known = KnownImages::new();
    let plan = loop {
        match compile(&file, &options, &known) {
            Ok(plan) => break plan,
            Err(PlanError::Missing(requests)) => known.extend(requests.iter().map(base)),
            Err(error) => panic!("{error:?}"),
        }
    };
    let ignored: Vec<String> = ignored.lines().map(str::to_owned).collect();
    let checks = enabled_warnings(&file, &plan, &ignored).into_iter();
    let checks =
        checks.map(|check| format!("{} {}: {}", check.lines.first, check.rule, check.text));
    checks.collect()
}

#[track_caller]
fn check(text: &str, expected: &[&str]) {
    assert_eq!(found(text, "", &[]), expected);
}

const ALL: [(&str, &str); 1] = [("BUILDKIT_DOCKERFILE_CHECK", "experimental=all")];

#[test]
fn names_of_images_and_platforms() {
    let text = "ARG V\nARG IMG=busybox:test\nARG E\nFROM --platform=linux/amd64 busybox:test AS a\n\
        FROM --platform=$TARGETPLATFORM busybox:test\nFROM $IMG$V\nFROM busybox:$E\nFROM $E\n";
    assert_eq!(
        found(text, "", &[("E", "busybox")]),
        [
            "4 FromPlatformFlagConstDisallowed: This stage ignores the build's platform, and is always for \"linux/amd64\"",
            "5 RedundantTargetPlatform: --platform=$TARGETPLATFORM has no effect in FROM",
            "7 InvalidDefaultArgInFrom: Without build arguments, busybox:$E names no valid image",
            "8 InvalidDefaultArgInFrom: Without build arguments, $E names no valid image",
        ]
    );
    check(
        "FROM --platform=linux/arm64 busybox:test AS a\nFROM --platform=linux/arm64 busybox:test AS a-arm64\n\
         FROM busybox:test\nWORKDIR a\nWORKDIR /b\nWORKDIR c\nFROM a\nWORKDIR d\n",
        &[
            "1 FromPlatformFlagConstDisallowed: This stage ignores the build's platform, and is always for \"linux/arm64\"",
            "1 InvalidBaseImagePlatform: Image busybox:test is for \"linux/amd64\", but the build is for \"linux/arm64\"",
            "2 InvalidBaseImagePlatform: Image busybox:test is for \"linux/amd64\", but the build is for \"linux/arm64\"",
            "4 WorkdirRelativePath: WORKDIR \"a\" is relative, so it depends on the base image",
            "8 WorkdirRelativePath: WORKDIR \"d\" is relative, so it depends on the base image",
        ],
    );
    check(
        "ARG A=x\nFROM busybox:x$B AS x\n",
        &["2 UndefinedArgInFrom: No global ARG declares 'B' (did you mean A?)"],
    );
}

#[test]
fn instructions_of_which_one_counts_and_old_forms() {
    check(
        "FROM busybox:test\nENV a b\nLABEL c d\nENV x=1 \\\n\n  y=2\nCMD a\nCMD [\"b\"]\nENTRYPOINT x\n\
         HEALTHCHECK NONE\nHEALTHCHECK CMD x\nONBUILD CMD x\nSHELL [\"sh\"]\n",
        &[
            "2 LegacyKeyValueFormat: ENV without = is obsolete; write NAME=VALUE",
            "3 LegacyKeyValueFormat: LABEL without = is obsolete; write NAME=VALUE",
            "5 NoEmptyContinuation: The instruction continues across a blank line",
            "7 JSONArgsRecommended: CMD in shell form may not receive signals; write it as a JSON array",
            "7 MultipleInstructionsDisallowed: A later CMD in this stage overrides this one",
            "9 JSONArgsRecommended: ENTRYPOINT in shell form may not receive signals; write it as a JSON array",
            "10 MultipleInstructionsDisallowed: A later HEALTHCHECK in this stage overrides this one",
        ],
    );
    check(
        "FROM busybox:test\nmaintainer x\nSHELL [\"bash\", \"-c\"]\nCMD x\n",
        &[
            "2 ConsistentInstructionCasing: Most instructions are uppercase, but 'maintainer' is not",
            "2 MaintainerDeprecated: MAINTAINER is obsolete; use a LABEL",
        ],
    );
}

#[test]
fn names_that_hold_secrets() {
    check(
        "FROM busybox:test\nENV KEY_X=1 MYKEY=1 PASSWD=2 AUTH-TOKEN=1 PUBLIC_KEY=1 A_KEY_FILE=1 AUTH_VERSION=2\n\
         ARG secret\n",
        &[
            "2 SecretsUsedInArgOrEnv: ENV \"KEY_X\" may leave a secret in the image; use a secret mount",
            "2 SecretsUsedInArgOrEnv: ENV \"PASSWD\" may leave a secret in the image; use a secret mount",
            "3 SecretsUsedInArgOrEnv: ARG \"secret\" may leave a secret in the image; use a secret mount",
        ],
    );
}

#[test]
fn names_of_stages() {
    check(
        "FROM scratch AS context\nFROM scratch AS Context\nFrom scratch as z\nrun x\n",
        &[
            "1 ReservedStageName: This stage has the reserved name \"context\"",
            "2 StageNameCasing: Write the stage name 'Context' in lower case",
            "2 ReservedStageName: This stage has the reserved name \"context\"",
            "2 DuplicateStageName: An earlier stage is also named \"context\"",
            "3 ConsistentInstructionCasing: Most instructions are uppercase, but 'From' is not",
            "4 ConsistentInstructionCasing: Most instructions are uppercase, but 'run' is not",
        ],
    );
}

#[test]
fn variables_that_nothing_sets() {
    check(
        "FROM scratch\nENV PATH=/x:$PATH\nENV A=$A B=$HOME\nRUN echo $NOPE\nARG Q=$R\nLABEL x=$APTH\n\
         ENV BC=1\nLABEL y=$BD\nWORKDIR $W\nCMD [\"$ZZ\"]\nCOPY <<a /$K\n$U\na\nHEALTHCHECK CMD $S\n\
         USER $T\nVOLUME /$V\n",
        &[
            "3 UndefinedVar: No ARG or ENV sets '$A'",
            "3 UndefinedVar: No ARG or ENV sets '$HOME'",
            "5 UndefinedVar: No ARG or ENV sets '$R' (did you mean $A?)",
            "6 UndefinedVar: No ARG or ENV sets '$APTH' (did you mean $PATH?)",
            "8 UndefinedVar: No ARG or ENV sets '$BD' (did you mean $B?)",
            "9 UndefinedVar: No ARG or ENV sets '$W' (did you mean $A?)",
            "9 WorkdirRelativePath: WORKDIR \"\" is relative, so it depends on the base image",
            "11 UndefinedVar: No ARG or ENV sets '$K' (did you mean $A?)",
            "11 UndefinedVar: No ARG or ENV sets '$U' (did you mean $A?)",
            "15 UndefinedVar: No ARG or ENV sets '$T' (did you mean $A?)",
            "16 UndefinedVar: No ARG or ENV sets '$V' (did you mean $A?)",
        ],
    );
}

#[test]
fn ports_are_those_of_the_image() {
    check(
        "FROM scratch\nEXPOSE 80/TCP 127.0.0.1:80:90\n",
        &[
            "2 ExposeInvalidFormat: EXPOSE takes only container ports, not '127.0.0.1:80:90'",
            "2 ExposeProtoCasing: Write the protocol of '80/TCP' in lower case",
        ],
    );
}

#[test]
fn rules_that_must_be_asked_for() {
    let text = "FROM busybox:test\nCOPY a.log b /\nADD a.log /x\nCOPY . /\nCOPY --from=busybox:test a.log /\n";
    assert_eq!(found(text, "*.log", &[]), [""; 0]);
    assert_eq!(
        found(text, "*.log", &ALL),
        [
            "2 CopyIgnoredFile: Copy source \"a.log\" is left out of the context by .dockerignore",
            "3 CopyIgnoredFile: Add source \"a.log\" is left out of the context by .dockerignore",
        ]
    );
    assert_eq!(found(text, "*.log\n!a.log", &ALL), [""; 0]);
    let text =
        "# what it is\nFROM busybox:test AS x\n# other\nARG B\n# C is\nARG C\n# d\n\nARG D\n";
    assert_eq!(
        found(text, "", &ALL),
        [
            "2 InvalidDefinitionDescription: To describe this FROM, begin the comment with `# x`",
            "4 InvalidDefinitionDescription: To describe this ARG, begin the comment with `# B`",
        ]
    );
}

#[test]
fn comments_let_single_instructions_pass() {
    let text = "# check=skip=StageNameCasing\nFROM busybox:test AS A\nCMD a\n# check=skip=JSONArgsRecommended\n\
        FROM busybox:test\nCMD b\n# check=skip=JSONArgsRecommended // it is a shell's\nENTRYPOINT c\n";
    let rules = |found: Vec<String>| -> Vec<String> {
        let words = found
            .iter()
            .map(|one| one.split(':').next().unwrap().to_owned());
        words.collect()
    };
    let expected = ["3 JSONArgsRecommended", "6 JSONArgsRecommended"];
    assert_eq!(rules(found(text, "", &[])), expected);
    // The user's word takes the place of the file's first line, not of the others.
    let user = [("BUILDKIT_DOCKERFILE_CHECK", "skip=FromAsCasing")];
    let expected = ["3 JSONArgsRecommended", "6 JSONArgsRecommended"];
    assert_eq!(rules(found(text, "", &user))[..], expected);
}
