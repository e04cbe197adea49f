//! A whole Dockerfile: arguments, then stages.

use std::collections::{BTreeMap, BTreeSet};

use crate::directives::Directives;
use crate::instruction::{Instruction, InstructionKind};
use crate::line_range::LineRange;
use crate::lines::{self, Line};
use crate::lint::{LintRules, LintWarning, Linter};
use crate::parse_error::ParseError;
use crate::stage::Stage;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dockerfile {
    /// `ARG` instructions before the first stage.
    pub arguments: Vec<Instruction>,
    pub stages: Vec<Stage>,
    /// The escape and line continuation character.
    pub escape: char,
    pub lint_rules: LintRules,
    /// Warnings by all rules, also by those that are switched off.
    pub warnings: Vec<LintWarning>,
    /// Comments above instructions, by the instruction's first line.
    comments: BTreeMap<u32, Vec<String>>,
}

impl Dockerfile {
    /// Reads a whole file.
    ///
    /// # Errors
    /// The first syntax error.
    pub fn parse(text: &str) -> Result<Self, ParseError> {
        let directives = Directives::read(text)?;
        let escape = directives.escape;
        let lines = lines::read(text, escape)?;
        if lines.is_empty() {
            let last = u32::try_from(text.lines().count()).unwrap_or(u32::MAX);
            return Err(ParseError::new(
                LineRange::at(last),
                "file with no instructions",
            ));
        }
        let mut file = Self {
            arguments: Vec::new(),
            stages: Vec::new(),
            escape,
            lint_rules: directives.lint,
            warnings: Vec::new(),
            comments: BTreeMap::new(),
        };
        for line in &lines {
            file.add(line)?;
            let comments = line.comments.iter().map(|(_, text)| text.as_str());
            file.lint_rules.add_local(line.lines, comments.clone());
            if !line.comments.is_empty() {
                let comments = comments.map(str::to_owned).collect();
                file.comments.insert(line.lines.first, comments);
            }
        }
        if file.stages.is_empty() {
            let last = lines.last().map_or(1, |line| line.lines.last);
            return Err(ParseError::new(
                LineRange::at(last),
                "dockerfile contains no stages to build",
            ));
        }
        file.warnings = Linter::default().lint(&lines, &file.stages);
        Ok(file)
    }

    fn add(&mut self, line: &Line) -> Result<(), ParseError> {
        if line.split().0.eq_ignore_ascii_case("FROM") {
            let stage = Stage::parse(line, self.escape);
            let stage = stage.map_err(|why| ParseError::new(line.lines, why))?;
            self.stages.push(stage);
            return Ok(());
        }
        let instruction = Instruction::of_line(line, self.escape)?;
        match (self.stages.last_mut(), &instruction.kind) {
            (Some(stage), _) => stage.instructions.push(instruction),
            (None, InstructionKind::Arg(_)) => self.arguments.push(instruction),
            (None, _) => {
                return Err(ParseError::new(
                    line.lines,
                    "no build stage in current context",
                ));
            }
        }
        Ok(())
    }

    /// The stage of this name or number, among those before `end`; the last of several.
    #[must_use]
    pub fn find(&self, name: &str, end: usize) -> Option<usize> {
        let end = end.min(self.stages.len());
        let by_name = self.stages[..end]
            .iter()
            .rposition(|stage| !stage.name.is_empty() && stage.name.eq_ignore_ascii_case(name));
        by_name.or_else(|| name.parse().ok().filter(|number| *number < end))
    }

    /// The description of a name in the comment above the instruction at `line`: `# NAME description`.
    #[must_use]
    pub fn comment_on(&self, line: u32, name: &str) -> &str {
        let comments = self.comments.get(&line).into_iter().flatten();
        let mut own = comments.filter_map(|text| text.strip_prefix(name)?.strip_prefix(' '));
        own.next().filter(|_| !name.is_empty()).unwrap_or_default()
    }

    /// The names of all stages that have one.
    #[must_use]
    pub fn names(&self) -> BTreeSet<&str> {
        let names = self.stages.iter().map(|stage| stage.name.as_str());
        names.filter(|name| !name.is_empty()).collect()
    }
}

#[cfg(test)]
mod tests;
