//! What a build can be given: arguments, secrets, agents. `docker build --call=outline` lists them.

use std::collections::BTreeMap;

use skep_dockerfile::{Instruction, InstructionKind, LineRange, Mount, MountKind};

use super::compile::Compiler;
use super::stage::StageState;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Parameter {
    pub name: String,
    /// An argument's value, where it has one.
    pub value: Option<String>,
    /// A secret or an agent without which the build fails.
    pub is_required: bool,
    /// The lines that ask for it.
    pub lines: LineRange,
}

/// All that the target's stages ask for.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Outline {
    /// The target's number.
    pub stage: usize,
    pub arguments: BTreeMap<String, Parameter>,
    /// Secrets, the first mention of each.
    pub secrets: Vec<Parameter>,
    pub agents: Vec<Parameter>,
}

impl Compiler<'_> {
    /// Notes what an instruction asks for, after it was applied.
    pub fn outline(&mut self, state: &StageState, instruction: &Instruction) {
        let lines = instruction.lines;
        match &instruction.kind {
            InstructionKind::Arg(arguments) => {
                for (name, default) in arguments {
                    // What was declared before the first stage is reported from there.
                    if default.is_none() && self.outline_global(name) {
                        continue;
                    }
                    let begin = format!("{name}=");
                    let mut set = state.env.iter();
                    let value = set.find_map(|pair| pair.strip_prefix(&begin));
                    let parameter = Parameter {
                        name: name.clone(),
                        value: value.map(str::to_owned),
                        is_required: false,
                        lines,
                    };
                    self.outline.arguments.insert(name.clone(), parameter);
                }
            }
            InstructionKind::Run(run) => {
                for text in &run.mounts {
                    let mount = Mount::parse(text, &state.expander(self.file.escape));
                    let (list, name, is_required) = match mount.map(|mount| mount.kind) {
                        Ok(MountKind::Secret {
                            id, is_required, ..
                        }) => (&mut self.outline.secrets, id, is_required),
                        Ok(MountKind::Ssh {
                            id, is_required, ..
                        }) => {
                            let id = if id.is_empty() {
                                "default".to_owned()
                            } else {
                                id
                            };
                            (&mut self.outline.agents, id, is_required)
                        }
                        _ => continue,
                    };
                    if !list.iter().any(|known| known.name == name) {
                        list.push(Parameter {
                            name,
                            value: None,
                            is_required,
                            lines,
                        });
                    }
                }
            }
            _ => {}
        }
    }

    /// Notes the arguments that a text of `FROM` names.
    pub fn outline_from(&mut self, text: &str) {
        let is_part = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
        let names = text.split('$').skip(1).map(|part| {
            let part = part.strip_prefix('{').unwrap_or(part);
            let end = part.find(|letter| !is_part(letter)).unwrap_or(part.len());
            &part[..end]
        });
        names.for_each(|name| {
            self.outline_global(name);
        });
    }

    /// Notes an argument from before the first stage; tells whether there is one.
    fn outline_global(&mut self, name: &str) -> bool {
        let declares = |instruction: &&Instruction| match &instruction.kind {
            InstructionKind::Arg(arguments) => arguments.iter().any(|(own, _)| own == name),
            _ => false,
        };
        let Some(instruction) = self.file.arguments.iter().rfind(declares) else {
            return false;
        };
        let parameter = Parameter {
            name: name.to_owned(),
            value: self.globals.get(name).map(str::to_owned),
            is_required: false,
            lines: instruction.lines,
        };
        self.outline.arguments.insert(name.to_owned(), parameter);
        true
    }
}
