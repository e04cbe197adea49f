//! One stage of a Dockerfile: `FROM` and the instructions after it.

use crate::flags::Flags;
use crate::instruction::Instruction;
use crate::line_range::LineRange;
use crate::lines::Line;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stage {
    /// An image, an earlier stage, or `scratch`. Variables are unexpanded.
    pub base: String,
    /// `AS name`, in lower case; may be empty.
    pub name: String,
    /// `--platform`.
    pub platform: String,
    pub instructions: Vec<Instruction>,
    /// The lines of `FROM`.
    pub lines: LineRange,
}

impl Stage {
    /// The instruction `FROM`, without its flags.
    #[must_use]
    pub fn instruction(&self) -> String {
        match self.name.as_str() {
            "" => format!("FROM {}", self.base),
            name => format!("FROM {} AS {name}", self.base),
        }
    }

    /// Reads a line that begins with `FROM`.
    pub(crate) fn parse(line: &Line, escape: char) -> Result<Self, String> {
        let (mut flags, arguments) = Flags::take(line.split().1, escape);
        let platform = flags.text("platform")?;
        flags.finish()?;
        let words: Vec<&str> = arguments.split_whitespace().collect();
        let (base, name) = match words[..] {
            [base] => (base, ""),
            [base, word, name] if word.eq_ignore_ascii_case("AS") => (base, name),
            _ => return Err("FROM requires either one or three arguments".to_owned()),
        };
        let lower = name.to_ascii_lowercase();
        let is_letter = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
        let is_name = lower.starts_with(|first: char| first.is_ascii_lowercase())
            && lower.chars().all(is_letter);
        if !name.is_empty() && !is_name {
            return Err(format!(
                "invalid name for build stage: {name:?}, name can't start with a number or contain symbols"
            ));
        }
        Ok(Self {
            base: base.to_owned(),
            name: lower,
            platform,
            instructions: Vec::new(),
            lines: line.lines,
        })
    }
}
