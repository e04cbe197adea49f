//! Instructions that change only how the image is run, and what its history tells of them.

use serde_json::{Value, json};
use skep_dockerfile::{ArgumentForm, InstructionKind, Variable};
use skep_dockerfile::{ports, set_variable};
use skep_objects::go_duration;

use super::commands::Position;
use super::compile::{Compiler, PlanError};
use super::stage::StageState;

impl Compiler<'_> {
    pub fn describe(
        &mut self,
        state: &mut StageState,
        position: Position<'_>,
    ) -> Result<(), PlanError> {
        let text = match &position.instruction.kind {
            InstructionKind::Arg(arguments) => self.declare(state, arguments, position)?,
            InstructionKind::Env(variables) => {
                let pairs = self.pairs(state, variables, position)?;
                state.set_env(&pairs);
                format!("ENV {}", joined(&pairs))
            }
            InstructionKind::Label(variables) => {
                let pairs = self.pairs(state, variables, position)?;
                let text = format!("LABEL {}", joined(&pairs));
                for (name, value) in pairs {
                    state.put("Labels", name, json!(value));
                }
                text
            }
            InstructionKind::Cmd(command) => {
                let args = state.command(command);
                state.has_command = true;
                state.set_list("Cmd", &args);
                // As BuildKit says of every image with a command.
                state.set("ArgsEscaped", json!(true));
                format!("CMD {}", quoted(&args))
            }
            InstructionKind::Entrypoint(command) => {
                let args = state.command(command);
                if !state.has_command {
                    // It was for the old entry point.
                    state.config.remove("Cmd");
                }
                state.set_list("Entrypoint", &args);
                format!("ENTRYPOINT {}", quoted(&args))
            }
            InstructionKind::Expose(given) => self.expose(state, given, position)?,
            InstructionKind::Healthcheck(check) => {
                state.set("Healthcheck", check.clone());
                format!("HEALTHCHECK {}", go_healthcheck(check))
            }
            InstructionKind::Maintainer(name) => {
                name.clone_into(&mut state.author);
                format!("MAINTAINER {}", state.author)
            }
            InstructionKind::OnBuild(trigger) => {
                let mut triggers = state.texts("OnBuild");
                triggers.push(trigger.clone());
                state.set("OnBuild", json!(triggers));
                // It does nothing to this image.
                return Ok(());
            }
            InstructionKind::Shell(words) => {
                state.set("Shell", json!(words));
                format!("SHELL [{}]", words.join(" "))
            }
            InstructionKind::StopSignal(signal) => {
                let signal = self.expand(state, signal, position)?;
                state.set("StopSignal", json!(signal));
                format!("STOPSIGNAL {signal}")
            }
            InstructionKind::User(user) => {
                let user = self.expand(state, user, position)?;
                state.set("User", json!(user));
                format!("USER {user}")
            }
            InstructionKind::Volume(paths) => self.add_volumes(state, paths, position)?,
            InstructionKind::Copy(_) | InstructionKind::Run(_) | InstructionKind::Workdir(_) => {
                return Ok(());
            }
        };
        state.note(text);
        Ok(())
    }

    fn expose(
        &mut self,
        state: &mut StageState,
        given: &[String],
        position: Position<'_>,
    ) -> Result<String, PlanError> {
        // The history lists them in source order, including duplicates.
        let mut given = given.to_vec();
        given.sort();
        let given = self.expand_all(state, &given, position)?;
        let mut exposed = Vec::new();
        for word in given.iter().flat_map(|text| text.split_whitespace()) {
            let port = self.check_port(word, position);
            let ports = ports(&port);
            exposed.extend(ports.map_err(|why| PlanError::of(position.instruction, why))?);
        }
        let text = format!("EXPOSE [{}]", exposed.join(" "));
        for port in exposed {
            state.put("ExposedPorts", port, json!({}));
        }
        Ok(text)
    }

    fn add_volumes(
        &mut self,
        state: &mut StageState,
        paths: &[String],
        position: Position<'_>,
    ) -> Result<String, PlanError> {
        let paths = self.expand_all(state, paths, position)?;
        if paths.iter().any(|path| path.trim().is_empty()) {
            let why = "VOLUME specified can not be an empty string";
            return Err(PlanError::of(position.instruction, why));
        }
        let text = format!("VOLUME [{}]", paths.join(" "));
        for path in paths {
            state.put("Volumes", path, json!({}));
        }
        Ok(text)
    }

    /// `ARG`: the user's value, that from before the first stage, or the default.
    fn declare(
        &mut self,
        state: &mut StageState,
        arguments: &[(String, Option<String>)],
        position: Position<'_>,
    ) -> Result<String, PlanError> {
        let mut declared = Vec::new();
        for (name, default) in arguments {
            let given = self.options.arguments.get(name).cloned();
            let value = match (given, default) {
                (Some(given), _) => Some(given),
                (None, Some(default)) => Some(self.expand(state, default, position)?),
                (None, None) => self.globals.get(name).map(str::to_owned),
            };
            declared.push(match &value {
                Some(value) => format!("{name}={value}"),
                None => name.clone(),
            });
            if state.scan_arguments.set(name, value.as_deref()) {
                continue;
            }
            if let Some(value) = value {
                set_variable(&mut state.env, name, &value);
            }
            if !state.arguments.contains(name) {
                state.arguments.push(name.clone());
            }
        }
        Ok(format!("ARG {}", declared.join(" ")))
    }

    fn pairs(
        &mut self,
        state: &StageState,
        variables: &[Variable],
        position: Position<'_>,
    ) -> Result<Vec<(String, String)>, PlanError> {
        let expand = |variable: &Variable| {
            let name = self.expand(state, &variable.name, position)?;
            Ok((name, self.expand(state, &variable.value, position)?))
        };
        variables.iter().map(expand).collect()
    }
}

impl StageState {
    /// Sets variables of the image, which later instructions know too.
    fn set_env(&mut self, pairs: &[(String, String)]) {
        let mut env = self.texts("Env");
        for (name, value) in pairs {
            set_variable(&mut env, name, value);
            set_variable(&mut self.env, name, value);
        }
        self.set("Env", json!(env));
    }

    fn command(&self, command: &ArgumentForm) -> Vec<String> {
        match command {
            ArgumentForm::Exec(words) => words.clone(),
            ArgumentForm::Shell(line) => self.shell(line.clone()),
        }
    }
}

fn joined(pairs: &[(String, String)]) -> String {
    let pairs: Vec<String> = pairs
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    pairs.join(" ")
}

/// `["a" "b"]`, as Go shows a list.
fn quoted(words: &[String]) -> String {
    let words: Vec<String> = words.iter().map(|word| format!("{word:?}")).collect();
    format!("[{}]", words.join(" "))
}

/// A check as Go shows the structure that Docker has for it.
fn go_healthcheck(check: &Value) -> String {
    let test = check["Test"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str);
    let test: Vec<String> = test.map(str::to_owned).collect();
    let times = ["Interval", "Timeout", "StartPeriod", "StartInterval"];
    let times = times.map(|field| {
        let nanos = check[field].as_i64().unwrap_or_default();
        format!("{:?}", go_duration::print(nanos))
    });
    let retries = check["Retries"].as_u64().unwrap_or_default();
    let (test, times) = (quoted(&test), times.join(" "));
    format!("&{{{test} {times} '\\x{retries:02x}'}}")
}
