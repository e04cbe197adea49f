//! What dockerd 28.5 finds in the same Dockerfiles by `docker build --check`, but for names of variables with
//! `file` and `version`, which later ones let pass.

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
            "4 FromPlatformFlagConstDisallowed: FROM --platform flag should not use constant value \"linux/amd64\"",
            "5 RedundantTargetPlatform: Setting platform to predefined $TARGETPLATFORM in FROM is redundant as this is the default behavior",
            "7 InvalidDefaultArgInFrom: Default value for ARG busybox:$E results in empty or invalid base image name",
            "8 InvalidDefaultArgInFrom: Default value for ARG $E results in empty or invalid base image name",
        ]
    );
    check(
        "FROM --platform=linux/arm64 busybox:test AS a\nFROM --platform=linux/arm64 busybox:test AS a-arm64\n\
         FROM busybox:test\nWORKDIR a\nWORKDIR /b\nWORKDIR c\nFROM a\nWORKDIR d\n",
        &[
            "1 FromPlatformFlagConstDisallowed: FROM --platform flag should not use constant value \"linux/arm64\"",
            "1 InvalidBaseImagePlatform: Base image busybox:test was pulled with platform \"linux/amd64\", expected \"linux/arm64\" for current build",
            "2 InvalidBaseImagePlatform: Base image busybox:test was pulled with platform \"linux/amd64\", expected \"linux/arm64\" for current build",
            "4 WorkdirRelativePath: Relative workdir \"a\" can have unexpected results if the base image changes",
            "8 WorkdirRelativePath: Relative workdir \"d\" can have unexpected results if the base image changes",
        ],
    );
    check(
        "ARG A=x\nFROM busybox:x$B AS x\n",
        &["2 UndefinedArgInFrom: FROM argument 'B' is not declared (did you mean A?)"],
    );
}

#[test]
fn instructions_of_which_one_counts_and_old_forms() {
    check(
        "FROM busybox:test\nENV a b\nLABEL c d\nENV x=1 \\\n\n  y=2\nCMD a\nCMD [\"b\"]\nENTRYPOINT x\n\
         HEALTHCHECK NONE\nHEALTHCHECK CMD x\nONBUILD CMD x\nSHELL [\"sh\"]\n",
        &[
            "2 LegacyKeyValueFormat: \"ENV key=value\" should be used instead of legacy \"ENV key value\" format",
            "3 LegacyKeyValueFormat: \"LABEL key=value\" should be used instead of legacy \"LABEL key value\" format",
            "5 NoEmptyContinuation: Empty continuation line",
            "7 JSONArgsRecommended: JSON arguments recommended for CMD to prevent unintended behavior related to OS signals",
            "7 MultipleInstructionsDisallowed: Multiple CMD instructions should not be used in the same stage because only the last one will be used",
            "9 JSONArgsRecommended: JSON arguments recommended for ENTRYPOINT to prevent unintended behavior related to OS signals",
            "10 MultipleInstructionsDisallowed: Multiple HEALTHCHECK instructions should not be used in the same stage because only the last one will be used",
        ],
    );
    check(
        "FROM busybox:test\nmaintainer x\nSHELL [\"bash\", \"-c\"]\nCMD x\n",
        &[
            "2 ConsistentInstructionCasing: Command 'maintainer' should match the case of the command majority (uppercase)",
            "2 MaintainerDeprecated: Maintainer instruction is deprecated in favor of using label",
        ],
    );
}

#[test]
fn names_that_hold_secrets() {
    check(
        "FROM busybox:test\nENV KEY_X=1 MYKEY=1 PASSWD=2 AUTH-TOKEN=1 PUBLIC_KEY=1 A_KEY_FILE=1 AUTH_VERSION=2\n\
         ARG secret\n",
        &[
            "2 SecretsUsedInArgOrEnv: Do not use ARG or ENV instructions for sensitive data (ENV \"KEY_X\")",
            "2 SecretsUsedInArgOrEnv: Do not use ARG or ENV instructions for sensitive data (ENV \"PASSWD\")",
            "3 SecretsUsedInArgOrEnv: Do not use ARG or ENV instructions for sensitive data (ARG \"secret\")",
        ],
    );
}

#[test]
fn names_of_stages() {
    check(
        "FROM scratch AS context\nFROM scratch AS Context\nFrom scratch as z\nrun x\n",
        &[
            "1 ReservedStageName: Stage name should not use the same name as reserved stage \"context\"",
            "2 StageNameCasing: Stage name 'Context' should be lowercase",
            "2 ReservedStageName: Stage name should not use the same name as reserved stage \"context\"",
            "2 DuplicateStageName: Duplicate stage name \"context\", stage names should be unique",
            "3 ConsistentInstructionCasing: Command 'From' should match the case of the command majority (uppercase)",
            "4 ConsistentInstructionCasing: Command 'run' should match the case of the command majority (uppercase)",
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
            "3 UndefinedVar: Usage of undefined variable '$A'",
            "3 UndefinedVar: Usage of undefined variable '$HOME'",
            "5 UndefinedVar: Usage of undefined variable '$R' (did you mean $A?)",
            "6 UndefinedVar: Usage of undefined variable '$APTH' (did you mean $PATH?)",
            "8 UndefinedVar: Usage of undefined variable '$BD' (did you mean $B?)",
            "9 UndefinedVar: Usage of undefined variable '$W' (did you mean $A?)",
            "9 WorkdirRelativePath: Relative workdir \"\" can have unexpected results if the base image changes",
            "11 UndefinedVar: Usage of undefined variable '$K' (did you mean $A?)",
            "11 UndefinedVar: Usage of undefined variable '$U' (did you mean $A?)",
            "15 UndefinedVar: Usage of undefined variable '$T' (did you mean $A?)",
            "16 UndefinedVar: Usage of undefined variable '$V' (did you mean $A?)",
        ],
    );
}

#[test]
fn ports_are_those_of_the_image() {
    check(
        "FROM scratch\nEXPOSE 80/TCP 127.0.0.1:80:90\n",
        &[
            "2 ExposeInvalidFormat: EXPOSE instruction should not define an IP address or host-port mapping, found '127.0.0.1:80:90'",
            "2 ExposeProtoCasing: Defined protocol '80/TCP' in EXPOSE instruction should be lowercase",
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
            "2 CopyIgnoredFile: Attempting to Copy file \"a.log\" that is excluded by .dockerignore",
            "3 CopyIgnoredFile: Attempting to Add file \"a.log\" that is excluded by .dockerignore",
        ]
    );
    assert_eq!(found(text, "*.log\n!a.log", &ALL), [""; 0]);
    let text =
        "# what it is\nFROM busybox:test AS x\n# other\nARG B\n# C is\nARG C\n# d\n\nARG D\n";
    assert_eq!(
        found(text, "", &ALL),
        [
            "2 InvalidDefinitionDescription: Comment for FROM should follow the format: `# x <description>`",
            "4 InvalidDefinitionDescription: Comment for ARG should follow the format: `# B <description>`",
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
