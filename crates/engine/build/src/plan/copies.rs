//! `COPY` and `ADD`.

use skep_dockerfile::{Copy, HereDocument};

use super::address::{Address, checksum_of};
use super::commands::Position;
use super::compile::{Compiler, PlanError};
use super::graph::{CopyStep, CopyText, Node, Operation, SourceFiles};
use super::names::{StepNames, step_title};
use super::stage::StageState;

impl Compiler<'_> {
    pub fn copy(
        &mut self,
        state: &mut StageState,
        copy: &Copy,
        position: Position<'_>,
        names: &mut StepNames,
    ) -> Result<(), PlanError> {
        if copy.from.contains('$') {
            let why = "variable expansion is not supported for --from, define a new stage with FROM \
                       using ARG from global scope as a workaround";
            return Err(PlanError::of(position.instruction, why));
        }
        let sources = self.expand_all(state, &copy.sources, position)?;
        let target = self.expand(state, &copy.target, position)?;
        let chown = self.expand(state, &copy.chown, position)?;
        let chmod = self.expand(state, &copy.chmod, position)?;
        let mut step = CopyStep {
            // Names and modes are those of the layers below.
            is_link: copy.is_link && chmod.is_empty() && is_numeric(&chown),
            chown,
            chmod,
            target: state.path(&target),
            ..CopyStep::default()
        };
        let wrong = |why: String| PlanError::of(position.instruction, why);
        let checksum = self.expand(state, &copy.checksum, position)?;
        let checksum = checksum_of(&checksum, &sources).map_err(wrong)?;
        let excludes = self.expand_all(state, &copy.excludes, position)?;
        let mut inputs = vec![state.node];
        for path in &sources {
            let address = Address::of(path).map_err(wrong)?;
            let mut files = SourceFiles {
                path: path.clone(),
                has_parents: copy.has_parents,
                excludes: excludes.clone(),
                unpacks: copy.unpacks.unwrap_or(copy.is_add && address.is_none()),
                ..SourceFiles::default()
            };
            let node = match address {
                Some(_) if !copy.is_add => {
                    return Err(wrong("source can't be a URL for COPY".to_owned()));
                }
                Some(address) => {
                    files.is_whole = matches!(address, Address::Repository(_));
                    files.path = address.path().to_owned();
                    let operation = address.fetch(path, checksum, copy.keeps_git_dir);
                    self.graph.add(Node {
                        name: path.clone(),
                        operation: operation.map_err(wrong)?,
                        inputs: Vec::new(),
                        lines: position.instruction.lines,
                        is_uncached: position.is_uncached,
                    })
                }
                None => self.node_of(&self.source(&copy.from, position.stage))?,
            };
            let known = inputs.iter().skip(1).position(|other| *other == node);
            files.input = known.map_or(inputs.len(), |at| at + 1);
            if files.input == inputs.len() {
                inputs.push(node);
            }
            step.sources.push(files);
        }
        for document in &copy.documents {
            step.texts.push(self.text(state, document, position)?);
        }
        let text = history(copy, &step, &sources, &target);
        let mut title = step_title(&position.instruction.text, &state.env);
        if let Some(document) = copy.documents.first() {
            title = format!("{title} ({})", document.summary());
        }
        let operation = Operation::Copy(Box::new(step));
        let node = self.step(names.next(&title), operation, inputs, position);
        state.advance(text, node);
        Ok(())
    }

    fn text(
        &mut self,
        state: &StageState,
        document: &HereDocument,
        position: Position<'_>,
    ) -> Result<CopyText, PlanError> {
        let text = document.content();
        let text = match document.expands {
            true => {
                let expanded = state.expander(self.file.escape).expand_document(&text);
                let expanded = expanded.map_err(|why| PlanError::of(position.instruction, why))?;
                self.warn_of_unset(expanded.unset, state, position);
                expanded.text
            }
            false => text,
        };
        Ok(CopyText {
            name: document.name.clone(),
            text,
        })
    }
}

/// Whether owner and group need no look into the layers below.
fn is_numeric(chown: &str) -> bool {
    let mut parts = chown.split(':');
    parts.all(|part| part.is_empty() || part.parse::<u32>().is_ok())
}

fn history(copy: &Copy, step: &CopyStep, sources: &[String], target: &str) -> String {
    let mut words = vec![if copy.is_add { "ADD" } else { "COPY" }.to_owned()];
    if copy.has_parents {
        words.push("--parents".to_owned());
    }
    for (name, value) in [("chown", &step.chown), ("chmod", &step.chmod)] {
        if !value.is_empty() {
            words.push(format!("--{name}={value}"));
        }
    }
    words.extend(sources.iter().cloned());
    words.extend(step.texts.iter().map(|text| format!("<<{}", text.name)));
    words.extend([target.to_owned(), "# buildkit".to_owned()]);
    words.join(" ")
}
