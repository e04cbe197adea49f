//! Plans a stage for the classic builder, in which each instruction leads to an image.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};
use skep_dockerfile::{Dockerfile, Instruction, InstructionKind};

use super::classic_history::{comment, copied, go_healthcheck, with_arguments};
use super::{Compiler, KnownImages, PlanError};
use crate::BuildError;
use crate::plan::arguments::GlobalArguments;
use crate::plan::commands::Position;
use crate::plan::graph::{Graph, NodeId, Operation};
use crate::plan::names::StepNames;
use crate::plan::options::BuildOptions;
use crate::plan::outline::Outline;
use crate::plan::sources::Source;
use crate::plan::stage::StageState;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClassicBase {
    Scratch,
    /// An image, by its id.
    Image(String),
    /// The result of another stage.
    Stage(usize),
}

#[derive(Debug, Clone)]
pub struct ClassicStage {
    pub base: ClassicBase,
    /// The node with the base's files.
    pub node: NodeId,
    /// How many of the steps the base asks for (`ONBUILD`); they are the first.
    pub triggers: usize,
    pub steps: Vec<ClassicStep>,
    /// The nodes of this stage and of those before it.
    pub graph: Graph,
}

#[derive(Debug, Clone)]
pub struct ClassicStep {
    /// Its line in the history: `/bin/sh -c make`.
    pub created_by: String,
    /// Where it copies files, the history has their digest, and this after it.
    pub into: Option<String>,
    /// The node with its files; none if it only changes how the image is run.
    pub node: Option<NodeId>,
    /// How to run the image after it.
    pub config: Map<String, Value>,
    pub author: String,
}

/// Looks at the stage `number`. Of those before it all images must be known.
///
/// # Errors
/// Images of this stage are missing, or the Dockerfile makes no sense.
pub fn classic_stage(
    file: &Dockerfile,
    options: &BuildOptions,
    known: &KnownImages,
    number: usize,
) -> Result<ClassicStage, PlanError> {
    let platform = options.targets().swap_remove(0);
    let mut compiler = Compiler {
        file,
        options,
        known,
        globals: GlobalArguments::new(file, options, &platform)?,
        target: platform,
        names_platform: false,
        states: vec![None; file.stages.len()],
        open_stages: 0,
        graph: Graph::default(),
        instructions: Vec::new(),
        warnings: Vec::new(),
        outline: Outline::default(),
    };
    for before in 0..number {
        compiler.classic(before)?;
    }
    let mut stage = compiler.classic(number)?;
    stage.graph = compiler.graph;
    Ok(stage)
}

impl Compiler<'_> {
    fn classic(&mut self, number: usize) -> Result<ClassicStage, PlanError> {
        let missing = self.missing_images(&BTreeSet::from([number]))?;
        if !missing.is_empty() {
            return Err(PlanError::Missing(missing));
        }
        let file = self.file;
        let stage = &file.stages[number];
        let lines = stage.lines;
        let (source, platform) = self.base_of(stage, number)?;
        let triggers = self.triggers(&source, &platform, lines)?;
        let mut has_dir = false;
        let base = match &source {
            Source::Scratch => ClassicBase::Scratch,
            Source::Stage(other) => ClassicBase::Stage(*other),
            Source::Image(name) => {
                let image = self.image_named(name, &platform)?;
                let config = image.config.config.as_ref();
                has_dir =
                    config.is_some_and(|config| config.get("WorkingDir") == Some(&json!("/")));
                ClassicBase::Image(image.id.clone())
            }
            Source::Folder(name) => {
                let why = BuildError::NotSupported(format!("a stage of the folder {name:?}"));
                return Err(PlanError::Failed(lines, why));
            }
        };
        let mut names = StepNames::new("", "", &[], true);
        let mut state = self.begin(source, platform, lines, &mut names)?;
        state.config.remove("OnBuild");
        // Arguments end with their stage, and a working directory exists only if one was set.
        state.env = state.texts("Env");
        state.arguments.clear();
        if !has_dir && state.text("WorkingDir") == "/" {
            state.config.remove("WorkingDir");
        }
        let node = state.node;
        let mut steps = Vec::new();
        for instruction in triggers.iter().chain(&stage.instructions) {
            steps.push(self.classic_step(&mut state, instruction, number, &mut names)?);
        }
        if number == self.target_stage()? {
            for (name, value) in &self.options.labels {
                state.put("Labels", name.clone(), json!(value));
                let label = format!(" LABEL {name}={value}");
                steps.push(state.classic_step(comment(&state, &label), None, None));
            }
        }
        self.states[number] = Some(state);
        Ok(ClassicStage {
            base,
            node,
            triggers: triggers.len(),
            steps,
            graph: Graph::default(),
        })
    }

    fn classic_step(
        &mut self,
        state: &mut StageState,
        instruction: &Instruction,
        stage: usize,
        names: &mut StepNames,
    ) -> Result<ClassicStep, PlanError> {
        let position = Position {
            instruction,
            stage,
            is_uncached: false,
        };
        let before = state.clone();
        self.apply(state, instruction, stage, names, false)?;
        let node = Some(state.node).filter(|node| *node != before.node);
        let operation = node.map(|node| &mut self.graph.nodes[node].operation);
        let text = state.history.last().map_or("", |step| step.text.as_str());
        let (mut shown, mut into) = (format!(" {text}"), None);
        match (&instruction.kind, operation) {
            (InstructionKind::Run(_), Some(Operation::Run(run))) => {
                let created_by = with_arguments(&before, &run.args);
                return Ok(state.classic_step(created_by, None, node));
            }
            (InstructionKind::Copy(copy), _) => {
                shown = copied(copy, &self.expand(&before, &copy.chown, position)?);
                let target = self.expand(&before, &copy.target, position)?;
                into = Some(format!(" in {target} "));
            }
            (InstructionKind::Workdir(_), operation) => {
                text.clone_into(&mut shown);
                // The directory is owned by root, regardless of the current user.
                if let Some(Operation::Directory { user, .. }) = operation {
                    user.clear();
                }
            }
            (InstructionKind::Arg(arguments), _) => {
                shown = self.declared(&before, arguments, position)?
            }
            (InstructionKind::OnBuild(trigger), _) => shown = format!(" ONBUILD {trigger}"),
            // Only BuildKit notes how it was written.
            (InstructionKind::Cmd(_), _) => drop(state.config.remove("ArgsEscaped")),
            (InstructionKind::Expose(ports), _) => {
                let ports = self.expand_all(&before, ports, position)?.join(" ");
                let mut ports: Vec<&str> = ports.split_whitespace().collect();
                ports.sort_unstable();
                shown = format!(" EXPOSE {}", ports.join(" "));
            }
            (InstructionKind::Healthcheck(check), _) => {
                shown = format!(" HEALTHCHECK {}", go_healthcheck(check))
            }
            _ => {}
        }
        Ok(state.classic_step(comment(state, &shown), into, node))
    }

    /// ` ARG A=default B`, whatever was given.
    fn declared(
        &mut self,
        state: &StageState,
        arguments: &[(String, Option<String>)],
        position: Position<'_>,
    ) -> Result<String, PlanError> {
        let mut text = " ARG".to_owned();
        for (name, default) in arguments {
            text = format!("{text} {name}");
            if let Some(default) = default {
                text = format!("{text}={}", self.expand(state, default, position)?);
            }
        }
        Ok(text)
    }
}

impl StageState {
    fn classic_step(
        &self,
        created_by: String,
        into: Option<String>,
        node: Option<NodeId>,
    ) -> ClassicStep {
        ClassicStep {
            created_by,
            into,
            node,
            config: self.config.clone(),
            author: self.author.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn created_by(text: &str, number: usize, labels: &[(&str, &str)]) -> Vec<String> {
        let file = Dockerfile::parse(text).unwrap();
        let labels = labels.iter();
        let labels = labels.map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let options = BuildOptions {
            labels: labels.collect(),
            arguments: [("W".to_owned(), "given".to_owned())].into(),
            ..BuildOptions::default()
        };
        let stage = classic_stage(&file, &options, &KnownImages::new(), number);
        let steps = stage.unwrap().steps.into_iter();
        let lines = steps.map(|step| step.created_by + &step.into.unwrap_or_default());
        lines.collect()
    }

    #[test]
    fn the_history_has_the_classic_builder_s_words() {
        let text = "FROM scratch\nARG W=default\nARG http_proxy\nENV A=1 B=\"x y\"\nRUN make $W\n\
            RUN [\"a\", \"b c\"]\nWORKDIR /w\nCOPY --chown=1:2 f g x/\nADD . .\nEXPOSE 80 53/udp\n\
            VOLUME /data\nHEALTHCHECK --interval=5s CMD true\nSHELL [\"/bin/sh\", \"-ec\"]\nCMD echo hi\n\
            MAINTAINER \"A <a@b>\"\nONBUILD RUN true\n";
        let expect = [
            "/bin/sh -c #(nop)  ARG W=default",
            "/bin/sh -c #(nop)  ARG http_proxy",
            "/bin/sh -c #(nop)  ENV A=1 B=x y",
            "|1 W=given /bin/sh -c make $W",
            "|1 W=given a b c",
            "/bin/sh -c #(nop) WORKDIR /w",
            "/bin/sh -c #(nop) COPY --chown=1:2  in x/ ",
            "/bin/sh -c #(nop) ADD  in . ",
            "/bin/sh -c #(nop)  EXPOSE 53/udp 80",
            "/bin/sh -c #(nop)  VOLUME [/data]",
            "/bin/sh -c #(nop)  HEALTHCHECK &{[CMD-SHELL true] 5s 0s 0s 0s 0}",
            "/bin/sh -ec #(nop)  SHELL [/bin/sh -ec]",
            "/bin/sh -ec #(nop)  CMD [\"/bin/sh\" \"-ec\" \"echo hi\"]",
            "/bin/sh -ec #(nop)  MAINTAINER \"A <a@b>\"",
            "/bin/sh -ec #(nop)  ONBUILD RUN true",
            "/bin/sh -ec #(nop)  LABEL l=$m",
        ];
        assert_eq!(created_by(text, 0, &[("l", "$m")]), expect);
    }

    #[test]
    fn arguments_end_with_their_stage() {
        let text = "FROM scratch AS a\nARG W\nRUN one\nFROM a\nRUN two\n";
        assert_eq!(created_by(text, 0, &[])[1], "|1 W=given /bin/sh -c one");
        assert_eq!(created_by(text, 1, &[("l", "m")])[0], "/bin/sh -c two");
    }
}
