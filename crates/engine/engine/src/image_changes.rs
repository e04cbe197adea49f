//! `docker import --change` and `docker commit --change`: Dockerfile instructions on an image's configuration.

use serde_json::{Map, Value, json};
use skep_dockerfile::{
    ArgumentForm, Expander, Instruction, InstructionKind, ports, set_variable, written_lines,
};

use crate::error::{EngineError, Result};
use crate::{paths, signal};

/// The instructions that change how an image is run, and nothing else.
const ALLOWED: [&str; 11] = [
    "CMD",
    "ENTRYPOINT",
    "ENV",
    "EXPOSE",
    "HEALTHCHECK",
    "LABEL",
    "ONBUILD",
    "STOPSIGNAL",
    "USER",
    "VOLUME",
    "WORKDIR",
];

/// Applies instructions in their order. Variables in them are those of the configuration.
///
/// # Errors
/// An instruction that is not allowed here, or makes no sense.
pub fn apply_changes(config: &mut Map<String, Value>, changes: &[String]) -> Result<()> {
    let lines = written_lines(&changes.join("\n"), '\\');
    let lines = lines.map_err(|error| EngineError::invalid(error.cause))?;
    if lines.is_empty() && !changes.is_empty() {
        return Err(EngineError::invalid("file with no instructions"));
    }
    for line in &lines {
        let word = line.split_whitespace().next().unwrap_or_default();
        let word = word.to_uppercase();
        if !ALLOWED.contains(&word.as_str()) {
            let why = format!("{word} is not a valid change command");
            return Err(EngineError::invalid(why));
        }
    }
    let mut has_command = false;
    for line in &lines {
        let instruction = Instruction::parse(line);
        let instruction = instruction.map_err(|error| EngineError::invalid(error.cause))?;
        has_command |= matches!(instruction.kind, InstructionKind::Cmd(_));
        if matches!(instruction.kind, InstructionKind::Entrypoint(_))
            && !has_command
            && let Some(old) = config.get_mut("Cmd")
        {
            // The command belonged to the old entry point.
            *old = Value::Null;
        }
        apply(config, instruction.kind)?;
    }
    Ok(())
}

fn apply(config: &mut Map<String, Value>, instruction: InstructionKind) -> Result<()> {
    let variables = texts(config, "Env");
    let expand = |text: &str| {
        let expanded = Expander::new(&variables).expand(text);
        expanded.map_err(EngineError::invalid)
    };
    match instruction {
        InstructionKind::Cmd(command) => {
            let arguments = arguments(config, command);
            set(config, "Cmd", arguments);
        }
        InstructionKind::Entrypoint(command) => {
            let arguments = arguments(config, command);
            set(config, "Entrypoint", arguments);
        }
        InstructionKind::Env(pairs) => {
            let mut all = variables.clone();
            for pair in pairs {
                set_variable(&mut all, &expand(&pair.name)?, &expand(&pair.value)?);
            }
            set(config, "Env", all.into());
        }
        InstructionKind::Label(pairs) => {
            for pair in pairs {
                insert(
                    config,
                    "Labels",
                    expand(&pair.name)?,
                    expand(&pair.value)?.into(),
                );
            }
        }
        InstructionKind::Expose(words) => {
            for word in expand(&words.join(" "))?.split_whitespace() {
                for port in ports(word).map_err(EngineError::invalid)? {
                    insert(config, "ExposedPorts", port, json!({}));
                }
            }
        }
        InstructionKind::Healthcheck(check) => set(config, "Healthcheck", check),
        InstructionKind::OnBuild(trigger) => {
            let mut triggers = texts(config, "OnBuild");
            triggers.push(trigger);
            set(config, "OnBuild", triggers.into());
        }
        InstructionKind::StopSignal(signal) => {
            let signal = expand(&signal)?;
            signal::parse(&signal)?;
            set(config, "StopSignal", signal.into());
        }
        InstructionKind::User(user) => set(config, "User", expand(&user)?.into()),
        InstructionKind::Volume(paths) => {
            for path in paths {
                let path = expand(&path)?.trim().to_owned();
                if path.is_empty() {
                    let why = "VOLUME specified can not be an empty string";
                    return Err(EngineError::invalid(why));
                }
                insert(config, "Volumes", path, json!({}));
            }
        }
        InstructionKind::Workdir(path) => set_working_dir(config, &expand(&path)?),
        // They were refused by their names.
        InstructionKind::Arg(_)
        | InstructionKind::Copy(_)
        | InstructionKind::Maintainer(_)
        | InstructionKind::Run(_)
        | InstructionKind::Shell(_) => {}
    }
    Ok(())
}

/// Changes the working directory, as `cd` does.
fn set_working_dir(config: &mut Map<String, Value>, path: &str) {
    let old = config.get("WorkingDir").and_then(Value::as_str);
    let path = match path.starts_with('/') {
        true => paths::clean(path),
        false => paths::clean(&format!("{}/{path}", old.unwrap_or_default())),
    };
    set(config, "WorkingDir", path.into());
}

/// The texts of a list of the configuration.
fn texts(config: &Map<String, Value>, key: &str) -> Vec<String> {
    let list = config.get(key).and_then(Value::as_array);
    let texts = list.into_iter().flatten().filter_map(Value::as_str);
    texts.map(str::to_owned).collect()
}

fn set(config: &mut Map<String, Value>, key: &str, value: Value) {
    config.insert(key.to_owned(), value);
}

fn insert(config: &mut Map<String, Value>, key: &str, name: String, value: Value) {
    let map = config.entry(key).or_insert(Value::Null);
    if !map.is_object() {
        // A container's configuration has null where there is nothing.
        *map = json!({});
    }
    if let Some(map) = map.as_object_mut() {
        map.insert(name, value);
    }
}

/// The program and its arguments; a line is for the shell that the configuration names.
fn arguments(config: &Map<String, Value>, command: ArgumentForm) -> Value {
    let line = match command {
        ArgumentForm::Exec(words) => return words.into(),
        ArgumentForm::Shell(line) => line,
    };
    let mut shell = texts(config, "Shell");
    if shell.is_empty() {
        shell = vec!["/bin/sh".to_owned(), "-c".to_owned()];
    }
    shell.push(line);
    shell.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(changes: &[&str], expect: Value) {
        let mut config = Map::new();
        let changes: Vec<String> = changes.iter().map(|text| (*text).to_owned()).collect();
        apply_changes(&mut config, &changes).expect("good");
        assert_eq!(Value::Object(config), expect, "{changes:?}");
    }

    #[test]
    fn instructions_change_the_configuration() {
        check(&[r#"CMD ["a","b"]"#], json!({"Cmd": ["a", "b"]}));
        check(
            &["cmd echo hi"],
            json!({"Cmd": ["/bin/sh", "-c", "echo hi"]}),
        );
        check(
            &["ENV A=1 B=\"x y\"", "ENV A=2"],
            json!({"Env": ["A=2", "B=x y"]}),
        );
        check(&["ENV A old style"], json!({"Env": ["A=old style"]}));
        check(
            &["EXPOSE 80 53/udp"],
            json!({"ExposedPorts": {"80/tcp": {}, "53/udp": {}}}),
        );
        check(
            &["LABEL a=b", "LABEL c=d"],
            json!({"Labels": {"a": "b", "c": "d"}}),
        );
        check(
            &[r#"VOLUME ["/a","/b"]"#, "VOLUME /c"],
            json!({"Volumes": {"/a": {}, "/b": {}, "/c": {}}}),
        );
        check(
            &["USER 1:2", "WORKDIR /w", "STOPSIGNAL SIGINT"],
            json!({"User": "1:2", "WorkingDir": "/w", "StopSignal": "SIGINT"}),
        );
    }

    #[test]
    fn working_directories_are_tidy_and_follow_each_other() {
        check(
            &["WORKDIR /a//b/../c/", "WORKDIR d"],
            json!({"WorkingDir": "/a/c/d"}),
        );
    }

    #[test]
    fn variables_are_those_of_the_configuration() {
        check(
            &["ENV PATH=/bin", "ENV PATH=/opt/bin:$PATH A=$PATH"],
            json!({"Env": ["PATH=/opt/bin:/bin", "A=/bin"]}),
        );
        let all = "ENV P=80 D=/d\nLABEL port=$P '$P'=${P}1\nEXPOSE $P\nVOLUME ${D}/v\n\
                   USER u$P\nWORKDIR $D/\nWORKDIR sub/../w\nCMD echo $P";
        check(
            &[all],
            json!({
                "Env": ["P=80", "D=/d"],
                "Labels": {"port": "80", "$P": "801"},
                "ExposedPorts": {"80/tcp": {}},
                "Volumes": {"/d/v": {}},
                "User": "u80",
                "WorkingDir": "/d/w",
                "Cmd": ["/bin/sh", "-c", "echo $P"],
            }),
        );
    }

    #[test]
    fn a_change_may_have_several_lines() {
        check(
            &[
                "# what it is\nENV A=1 \\\n  B=2\n\nEXPOSE 8000-8001",
                "USER me",
            ],
            json!({
                "Env": ["A=1", "B=2"],
                "ExposedPorts": {"8000/tcp": {}, "8001/tcp": {}},
                "User": "me",
            }),
        );
    }

    #[test]
    fn another_entry_point_has_no_use_for_the_old_command() {
        check(
            &["CMD a", "ENTRYPOINT b"],
            json!({
                "Cmd": ["/bin/sh", "-c", "a"], "Entrypoint": ["/bin/sh", "-c", "b"],
            }),
        );
        let mut config = Map::from_iter([("Cmd".to_owned(), json!(["old"]))]);
        apply_changes(&mut config, &[r#"ENTRYPOINT ["b"]"#.to_owned()]).expect("good");
        let expect = json!({"Cmd": null, "Entrypoint": ["b"]});
        assert_eq!(Value::Object(config), expect);
    }

    /// The texts are those of dockerd 28.5.
    #[test]
    fn what_changes_nothing_or_makes_no_sense_is_refused() {
        for (change, expect) in [
            ("RUN rm -rf /", "RUN is not a valid change command"),
            ("FOO x", "FOO is not a valid change command"),
            ("ARG A=b", "ARG is not a valid change command"),
            ("# nothing", "file with no instructions"),
            ("USER", "USER requires exactly one argument"),
            ("STOPSIGNAL FOO", "invalid signal: FOO"),
            ("VOLUME \"\"", "VOLUME specified can not be an empty string"),
            ("HEALTHCHECK --wat=1 CMD x", "unknown flag: --wat"),
            ("ONBUILD FROM x", "FROM isn't allowed as an ONBUILD trigger"),
            ("ENV A", "ENV must have two arguments"),
        ] {
            let refused = apply_changes(&mut Map::new(), &[change.to_owned()]);
            assert_eq!(refused.expect_err(change).to_string(), expect);
        }
    }
}
