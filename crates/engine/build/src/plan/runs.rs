//! `RUN`.

use skep_dockerfile::{ArgumentForm, HereDocument, Mount, MountKind, NetworkMode, Run};

use super::commands::Position;
use super::compile::{Compiler, PlanError};
use super::graph::{MountStep, NodeId, Operation, RunStep};
use super::names::{StepNames, step_title};
use super::stage::{StageState, clean};
use crate::BuildError;

/// Where scripts of here-documents are mounted.
const SCRIPTS: &str = "/dev/pipes";

impl Compiler<'_> {
    pub fn run(
        &mut self,
        state: &mut StageState,
        run: &Run,
        position: Position<'_>,
        names: &mut StepNames,
    ) -> Result<(), PlanError> {
        let mut inputs = vec![state.node];
        let mut mounts = Vec::new();
        for text in &run.mounts {
            let mount = Mount::parse(text, &state.expander(self.file.escape));
            let mount = mount.map_err(|why| PlanError::of(position.instruction, why))?;
            let agents = mounts
                .iter()
                .filter(|(_, other)| matches!(other, MountStep::Ssh { .. }));
            let number = agents.count();
            mounts.push(self.mount(state, mount, number, position, &mut inputs)?);
        }
        let (args, script) = command(state, run);
        mounts.extend(script);
        let network = match run.network {
            NetworkMode::Default => "default",
            NetworkMode::None => "none",
            NetworkMode::Host => "host",
        };
        for (is_asked, right) in [
            (network == "host", "network.host"),
            (run.is_insecure, "security.insecure"),
        ] {
            if is_asked && !self.options.allows(right) {
                let lines = position.instruction.lines;
                return Err(PlanError::Failed(lines, BuildError::NotAllowed(right)));
            }
        }
        let mut title = step_title(&position.instruction.text, &state.env);
        if let Some(document) = run.documents.first() {
            title = format!("{title} ({})", document.summary());
        }
        let text = format!("RUN {} # buildkit", history(state, &args));
        let step = RunStep {
            args,
            env: state.env.clone(),
            working_dir: clean(state.text("WorkingDir")),
            user: state.text("User").to_owned(),
            network,
            is_insecure: run.is_insecure,
            mounts,
        };
        let operation = Operation::Run(Box::new(step));
        let node = self.step(names.next(&title), operation, inputs, position);
        state.advance(text, node);
        Ok(())
    }

    fn mount(
        &mut self,
        state: &StageState,
        mount: Mount,
        number: usize,
        position: Position<'_>,
        inputs: &mut Vec<NodeId>,
    ) -> Result<(String, MountStep), PlanError> {
        let mut input = |compiler: &mut Self, from: &str| -> Result<usize, PlanError> {
            let source = compiler.source(from, position.stage);
            inputs.push(compiler.node_of(&source)?);
            Ok(inputs.len() - 1)
        };
        let default = match &mount.kind {
            MountKind::Secret { id, variable, .. } if variable.is_empty() => {
                format!("/run/secrets/{id}")
            }
            MountKind::Ssh { .. } => format!("/run/buildkit/ssh_agent.{number}"),
            _ => String::new(),
        };
        let target = match (mount.target.as_str(), &mount.kind) {
            ("", MountKind::Secret { .. } | MountKind::Ssh { .. }) => default,
            // Without a target it is the working directory.
            (path, _) => clean(&state.path(path)),
        };
        if target == "/" {
            let why = format!("invalid mount target {target:?}");
            return Err(PlanError::of(position.instruction, why));
        }
        let step = match mount.kind {
            MountKind::Bind {
                from,
                source,
                is_writable,
            } => MountStep::Bind {
                input: input(self, &from)?,
                source: clean(&source),
                is_writable,
            },
            MountKind::Cache {
                id,
                from,
                source,
                sharing,
                is_read_only,
                access,
            } => {
                let source = clean(&source);
                // With an owner or a mode the directory is a new one, unless a part is asked for.
                let is_new = source == "/" && access.is_some();
                MountStep::Cache {
                    id: if id.is_empty() { target.clone() } else { id },
                    input: match from.is_empty() || from == "scratch" || is_new {
                        true => None,
                        false => Some(input(self, &from)?),
                    },
                    access: access.filter(|_| is_new),
                    source,
                    sharing,
                    is_read_only,
                }
            }
            MountKind::Tmpfs { max_bytes } => MountStep::Tmpfs { max_bytes },
            MountKind::Secret {
                id,
                variable,
                is_required,
                access,
            } => MountStep::Secret {
                id,
                variable,
                is_required,
                access,
            },
            MountKind::Ssh {
                id,
                is_required,
                access,
            } => MountStep::Ssh {
                id,
                is_required,
                access,
            },
        };
        Ok((target, step))
    }
}

/// The program with its arguments; and the mount of its script, if a here-document is one.
fn command(state: &StageState, run: &Run) -> (Vec<String>, Option<(String, MountStep)>) {
    let line = match &run.command {
        ArgumentForm::Exec(words) => return (words.clone(), None),
        ArgumentForm::Shell(line) => line,
    };
    let Some(first) = run.documents.first() else {
        return (state.shell(line.clone()), None);
    };
    let is_alone = run.documents.len() == 1 && HereDocument::parse(line).is_some();
    if !is_alone {
        let documents = run.documents.iter();
        let documents = documents.map(|document| {
            let text = with_unix_line_ends(&document.text);
            format!("\n{text}{}", document.name)
        });
        return (
            state.shell(line.clone() + &documents.collect::<String>()),
            None,
        );
    }
    let content = with_unix_line_ends(&first.content());
    if !content.starts_with("#!") {
        return (state.shell(content), None);
    }
    let path = format!("{SCRIPTS}/{}", first.name);
    let args = state.shell(path.clone());
    (args, Some((path, MountStep::Script(content))))
}

/// Shells take no others.
fn with_unix_line_ends(text: &str) -> String {
    text.replace("\r\n", "\n")
}

/// `|1 A=b /bin/sh -c …`: the arguments that were set go before.
fn history(state: &StageState, args: &[String]) -> String {
    let value = |name: &String| {
        let begin = format!("{name}=");
        let set = state.env.iter().find(|pair| pair.starts_with(&begin));
        set.cloned().unwrap_or(begin)
    };
    let arguments: Vec<String> = state.arguments.iter().map(value).collect();
    let args = args.join(" ");
    match arguments.len() {
        0 => args,
        count => format!("|{count} {} {args}", arguments.join(" ")),
    }
}
