//! Which stages instructions refer to, and whether they may.

use std::collections::BTreeSet;

use skep_dockerfile::{Instruction, InstructionKind, Stage};

use super::compile::{Compiler, PlanError};

/// A name after `--from` or `from=`.
struct Reference<'a> {
    name: &'a str,
    instruction: &'a Instruction,
    target: Option<&'a str>,
}

/// What the instructions of a stage copy or mount from: stages, images, contexts.
pub(super) fn references_of(stage: &Stage) -> Vec<String> {
    let all = stage.instructions.iter().flat_map(references);
    all.map(|reference| reference.name.to_owned()).collect()
}

fn references(instruction: &Instruction) -> Vec<Reference<'_>> {
    let named = |name, target| Reference {
        name,
        instruction,
        target,
    };
    let all: Vec<Reference<'_>> = match &instruction.kind {
        InstructionKind::Copy(copy) => vec![named(copy.from.as_str(), None)],
        InstructionKind::Run(run) => {
            let mounts = run.mounts.iter().filter_map(|mount| {
                let value = |keys: &[&str]| {
                    let pairs = mount.split(',').filter_map(|field| field.split_once('='));
                    let mut pairs = pairs.filter(|(key, _)| keys.contains(&key.trim()));
                    pairs.next().map(|(_, value)| value)
                };
                let target = value(&["target", "dst", "destination"]);
                Some(named(value(&["from"])?, Some(target.unwrap_or_default())))
            });
            mounts.collect()
        }
        _ => Vec::new(),
    };
    let is_name =
        |reference: &Reference<'_>| !reference.name.is_empty() && !reference.name.contains('$');
    all.into_iter().filter(is_name).collect()
}

impl Compiler<'_> {
    /// Rejects references to later stages: such a name is never meant as an image.
    pub fn check_references(&self, stages: &BTreeSet<usize>) -> Result<(), PlanError> {
        for number in stages {
            let stage = &self.file.stages[*number];
            for reference in stage.instructions.iter().flat_map(references) {
                let why = self.refused(&reference, *number);
                if let Some(why) = why {
                    return Err(PlanError::of(reference.instruction, why));
                }
            }
        }
        Ok(())
    }

    fn refused(&self, reference: &Reference<'_>, number: usize) -> Option<String> {
        let (name, stages) = (reference.name, &self.file.stages);
        let is_context = self.options.contexts.contains_key(name);
        if is_context || self.file.find(name, number).is_some() {
            return None;
        }
        let Some(other) = self.file.find(name, stages.len()) else {
            let is_number = reference.target.is_none() && name.parse::<usize>().is_ok();
            return is_number.then(|| format!("invalid stage index {name}"));
        };
        let named = |number: usize| match stages[number].name.as_str() {
            "" => format!("stage-{number}"),
            name => name.to_owned(),
        };
        let own = named(number);
        if other == number || self.needed(other).contains(&number) {
            return Some(format!("circular dependency detected on stage: {own}"));
        }
        Some(match reference.target {
            None => format!(
                "cannot copy from stage {name:?}, it needs to be defined before current stage {own:?}"
            ),
            Some(target) => format!(
                "cannot mount from stage {name:?} to {target:?}, stage needs to be defined before \
                 current command"
            ),
        })
    }
}
