use super::*;
use crate::{ArgumentForm, NetworkMode, Variable};

fn only(text: &str) -> InstructionKind {
    let text = format!("FROM a\n{text}");
    let file = Dockerfile::parse(&text).unwrap_or_else(|error| panic!("{text}: {error}"));
    file.stages[0].instructions[0].kind.clone()
}

fn refused(text: &str, expect: &str) {
    let error = Dockerfile::parse(text).unwrap_err().to_string();
    assert!(error.contains(expect), "{text:?}: {error}");
}

fn variable(name: &str, value: &str) -> Variable {
    let (name, value) = (name.to_owned(), value.to_owned());
    Variable { name, value }
}

#[test]
fn stages_have_names_and_numbers() {
    let text = "ARG V=1\nFROM --platform=$BUILDPLATFORM a:$V AS Build\nRUN x\nFROM build\n";
    let file = Dockerfile::parse(text).unwrap();
    assert_eq!(file.arguments.len(), 1);
    assert_eq!(file.stages[0].platform, "$BUILDPLATFORM");
    assert_eq!(file.stages[0].name, "build");
    assert_eq!(file.find("BUILD", 1), Some(0));
    assert_eq!(file.find("1", 2), Some(1));
    assert_eq!(file.find("1", 1), None);
}

#[test]
fn instructions_read_their_arguments() {
    assert_eq!(
        only("ENV A=1 B=\"x y\""),
        InstructionKind::Env(vec![variable("A", "1"), variable("B", "\"x y\"")])
    );
    assert_eq!(
        only("env A b c"),
        InstructionKind::Env(vec![variable("A", "b c")])
    );
    assert_eq!(
        only("ARG A B=$A"),
        InstructionKind::Arg(vec![("A".into(), None), ("B".into(), Some("$A".into()))])
    );
    assert_eq!(
        only("CMD [\"a\", \"b\"]"),
        InstructionKind::Cmd(ArgumentForm::Exec(vec!["a".into(), "b".into()]))
    );
    assert_eq!(
        only("VOLUME /a /b"),
        InstructionKind::Volume(vec!["/a".into(), "/b".into()])
    );
    assert_eq!(
        only("ONBUILD RUN x"),
        InstructionKind::OnBuild("RUN x".into())
    );
    let InstructionKind::Run(run) =
        only("RUN --mount=type=cache,target=/c --network=none  make  all")
    else {
        panic!("no RUN");
    };
    assert_eq!(run.network, NetworkMode::None);
    assert_eq!(run.command, ArgumentForm::Shell("make  all".into()));
    let InstructionKind::Copy(copy) = only("COPY --from=b --chown=1:2 --link a b /c/") else {
        panic!("no COPY");
    };
    assert_eq!(copy.sources, ["a", "b"]);
    assert_eq!((copy.target.as_str(), copy.chown.as_str()), ("/c/", "1:2"));
    assert!(copy.is_link);
    let InstructionKind::Copy(copy) = only("COPY <<a.txt <<EOF /d/\nA\na.txt\nB\nEOF") else {
        panic!("no COPY");
    };
    assert_eq!(copy.documents[1].text, "B\n");
}

#[test]
fn mistakes_are_reported_with_their_line() {
    refused(
        "FROM a\n\nRUNN x",
        "dockerfile parse error on line 3: unknown instruction: RUNN (did you mean RUN?)",
    );
    refused("", "file with no instructions");
    refused("# only this", "file with no instructions");
    refused("RUN x", "line 1: no build stage in current context");
    refused("ARG a", "contains no stages to build");
    refused("FROM", "FROM requires either one or three arguments");
    refused("FROM a b", "FROM requires either one or three arguments");
    refused("FROM a AS 1x", "invalid name for build stage: \"1x\"");
    refused("FROM a\nCOPY b", "COPY requires at least two arguments");
    refused(
        "FROM a\nCOPY --form=x b c",
        "unknown flag: --form (did you mean from?)",
    );
    refused("FROM a\nENV", "ENV requires at least one argument");
    refused("FROM a\nWORKDIR", "WORKDIR requires exactly one argument");
    refused(
        "FROM a\nSHELL sh",
        "SHELL requires the arguments to be in JSON form",
    );
    refused(
        "FROM a\nONBUILD FROM b",
        "FROM isn't allowed as an ONBUILD trigger",
    );
    refused(
        "FROM a\nRUN --mount=type=x b",
        "unsupported mount type \"x\"",
    );
    refused("FROM a\nRUN <<E\nx", "unterminated heredoc");
}

#[test]
fn files_as_users_save_them_read_the_same() {
    let plain = "FROM a\nRUN b \\\n  && c\nCMD [\"d\"]\n";
    let file = Dockerfile::parse(plain).unwrap();
    for other in [
        plain.replace('\n', "\r\n"),
        plain.trim_end().to_owned(),
        plain.replace("\\\n", "\\  \n"),
    ] {
        assert_eq!(Dockerfile::parse(&other).unwrap(), file, "{other:?}");
    }
}

#[test]
fn warnings_name_their_rule() {
    let names = |text: &str| -> Vec<&'static str> {
        let file = Dockerfile::parse(text).unwrap();
        file.warnings.iter().map(|warning| warning.rule).collect()
    };
    assert_eq!(names("FROM a\nRUN b\nCMD [\"c\"]"), [""; 0]);
    assert_eq!(
        names("FROM a as B\nCMD c"),
        ["FromAsCasing", "StageNameCasing"]
    );
    assert_eq!(
        names("FROM a\nrun b\nUSER c\nMAINTAINER d")[0],
        "ConsistentInstructionCasing"
    );
    assert_eq!(names("FROM a\nENV b c"), ["LegacyKeyValueFormat"]);
}
