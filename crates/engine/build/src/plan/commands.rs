//! Applies instructions to a stage.

use serde_json::json;
use skep_dockerfile::{Instruction, InstructionKind};

use super::compile::{Compiler, PlanError};
use super::graph::{Node, NodeId, Operation};
use super::names::{StepNames, step_title};
use super::stage::{StageState, clean};

/// An instruction and its location.
#[derive(Clone, Copy)]
pub(super) struct Position<'a> {
    pub instruction: &'a Instruction,
    /// The number of its stage.
    pub stage: usize,
    pub is_uncached: bool,
}

impl Compiler<'_> {
    pub fn apply(
        &mut self,
        state: &mut StageState,
        instruction: &Instruction,
        stage: usize,
        names: &mut StepNames,
        is_uncached: bool,
    ) -> Result<(), PlanError> {
        let position = Position {
            instruction,
            stage,
            is_uncached,
        };
        self.check(state, instruction);
        match &instruction.kind {
            InstructionKind::Run(run) => self.run(state, run, position, names),
            InstructionKind::Copy(copy) => self.copy(state, copy, position, names),
            InstructionKind::Workdir(path) => self.change_directory(state, path, position, names),
            _ => self.describe(state, position),
        }?;
        self.outline(state, instruction);
        Ok(())
    }

    /// `WORKDIR`.
    fn change_directory(
        &mut self,
        state: &mut StageState,
        path: &str,
        position: Position<'_>,
        names: &mut StepNames,
    ) -> Result<(), PlanError> {
        let given = self.expand(state, path, position)?;
        self.check_workdir(state, &given, position);
        let path = clean(&state.path(&given));
        // A whole path stays as it was written.
        let current = state.text("WorkingDir");
        let shown = match given.as_str() {
            "" if !current.is_empty() => current.to_owned(),
            whole if whole.starts_with('/') => given.clone(),
            _ => path.clone(),
        };
        let text = format!("WORKDIR {shown}");
        state.set("WorkingDir", json!(shown));
        let name = names.next(&step_title(&position.instruction.text, &state.env));
        if path == "/" {
            state.note(text);
            return Ok(());
        }
        let user = state.text("User").to_owned();
        let operation = Operation::Directory { path, user };
        let node = self.step(name, operation, vec![state.node], position);
        state.advance(text, node);
        Ok(())
    }

    pub fn step(
        &mut self,
        name: String,
        operation: Operation,
        inputs: Vec<NodeId>,
        position: Position<'_>,
    ) -> NodeId {
        self.graph.add(Node {
            name,
            operation,
            inputs,
            lines: position.instruction.lines,
            is_uncached: position.is_uncached,
        })
    }

    /// Replaces variables; notes those that nothing sets.
    pub fn expand(
        &mut self,
        state: &StageState,
        text: &str,
        position: Position<'_>,
    ) -> Result<String, PlanError> {
        let expanded = state.expander(self.file.escape).expand_with_unset(text);
        let expanded = expanded.map_err(|why| PlanError::of(position.instruction, why))?;
        self.warn_of_unset(expanded.unset, state, position);
        Ok(expanded.text)
    }

    pub fn expand_all(
        &mut self,
        state: &StageState,
        texts: &[String],
        position: Position<'_>,
    ) -> Result<Vec<String>, PlanError> {
        let expand = |text: &String| self.expand(state, text, position);
        texts.iter().map(expand).collect()
    }
}
