//! Names of steps, as BuildKit's clients show them: `[build 2/4] RUN make`.

use skep_dockerfile::{Instruction, InstructionKind, Stage};

/// Counts the steps of a stage.
#[derive(Debug, Clone)]
pub(super) struct StepNames {
    /// The platform, if there are several, and the stage's name.
    prefix: String,
    at: usize,
    total: usize,
}

impl StepNames {
    /// `is_base_step` tells whether `FROM` is one, as it is for an image.
    pub fn new(platform: &str, stage: &str, steps: &[&Instruction], is_base_step: bool) -> Self {
        let is_step = |step: &&&Instruction| {
            matches!(
                step.kind,
                InstructionKind::Run(_) | InstructionKind::Copy(_) | InstructionKind::Workdir(_)
            )
        };
        let words = [platform, stage].into_iter();
        let words = words.filter(|word| !word.is_empty());
        Self {
            prefix: words.map(|word| format!("{word} ")).collect(),
            at: 0,
            total: steps.iter().filter(is_step).count() + usize::from(is_base_step),
        }
    }

    /// The name of the next step.
    pub fn next(&mut self, text: &str) -> String {
        self.at += 1;
        let width = self.total.to_string().len();
        format!("[{}{:width$}/{}] {text}", self.prefix, self.at, self.total)
    }
}

/// The name of a stage: a number where it has none, and nothing where it is the only one.
pub(super) fn stage_name(stages: &[Stage], number: usize) -> String {
    match stages.get(number) {
        Some(stage) if !stage.name.is_empty() => stage.name.clone(),
        _ if stages.len() < 2 => String::new(),
        _ => format!("stage-{number}"),
    }
}

/// An instruction as the name of a step has it: with the values of variables that are set; quotes stay.
pub(super) fn step_title(line: &str, env: &[String]) -> String {
    let mut text = String::new();
    let mut rest = line;
    while let Some(at) = rest.find('$') {
        text += &rest[..at];
        rest = &rest[at + 1..];
        let (braced, begin) = match rest.strip_prefix('{') {
            Some(begin) => (true, begin),
            None => (false, rest),
        };
        let is_part = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
        let end = begin.find(|letter| !is_part(letter)).unwrap_or(begin.len());
        let (name, after) = begin.split_at(end);
        let after = if braced {
            after.strip_prefix('}')
        } else {
            Some(after)
        };
        let value = env.iter().rev().find_map(|pair| {
            let (known, value) = pair.split_once('=')?;
            (known == name).then_some(value)
        });
        match (value, after) {
            (Some(value), Some(after)) => {
                text += value;
                rest = after;
            }
            _ => text.push('$'),
        }
    }
    text + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_set_is_shown() {
        let env = ["A=1".to_owned(), "B_C=x y".to_owned()];
        let line = "RUN echo $A ${B_C} \"$A\" $D ${A:-2} $$";
        assert_eq!(step_title(line, &env), "RUN echo 1 x y \"1\" $D ${A:-2} $$");
    }

    #[test]
    fn numbers_have_the_width_of_the_last() {
        let mut names = StepNames::new("", "build", &[], true);
        names.total = 12;
        assert_eq!(names.next("FROM a"), "[build  1/12] FROM a");
    }
}
