//! BuildKit's build checks. Here are those that need no values of variables: casing, names, comments. The others
//! are made while a build is planned.

mod rules;

use crate::line_range::LineRange;
use crate::lines::Line;
use crate::stage::Stage;
pub use rules::{LintRules, rule_description, rule_url};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LintWarning {
    /// The rule's name, by which it can be skipped.
    pub rule: &'static str,
    pub text: String,
    pub lines: LineRange,
}

/// Stage names with a built-in meaning.
const RESERVED_NAMES: [&str; 2] = ["scratch", "context"];

/// Collects the warnings about a file.
#[derive(Debug, Default)]
pub(crate) struct Linter(Vec<LintWarning>);

impl Linter {
    fn warn(&mut self, rule: &'static str, lines: LineRange, text: String) {
        self.0.push(LintWarning { rule, text, lines });
    }

    pub fn lint(mut self, lines: &[Line], stages: &[Stage]) -> Vec<LintWarning> {
        self.check_casing(lines);
        for line in lines {
            if let Some(empty) = line.empty {
                let text = "The instruction continues across a blank line".to_owned();
                self.warn("NoEmptyContinuation", LineRange::at(empty), text);
            }
            let (word, arguments) = line.split();
            match word.to_ascii_uppercase().as_str() {
                "FROM" => self.check_from(line, word, arguments),
                "ARG" => {
                    let name = arguments.split(['=', ' ', '\t']).next().unwrap_or_default();
                    self.check_comment(line, "ARG", name);
                }
                word @ ("ENV" | "LABEL") => self.check_pairs(line, word, arguments),
                "MAINTAINER" => {
                    let text = "MAINTAINER is obsolete; use a LABEL";
                    self.warn("MaintainerDeprecated", line.lines, text.to_owned());
                }
                _ => {}
            }
        }
        for (number, stage) in stages.iter().enumerate() {
            self.check_name(stage, &stages[..number]);
        }
        self.0
    }

    /// All keywords should have the case of the majority.
    fn check_casing(&mut self, lines: &[Line]) {
        let words = || lines.iter().map(|line| line.split().0);
        let lower = words().filter(|word| *word == word.to_ascii_lowercase());
        let upper = words().filter(|word| *word == word.to_ascii_uppercase());
        let is_lower = lower.count() > upper.count();
        let casing = match is_lower {
            true => "lowercase",
            false => "uppercase",
        };
        for line in lines {
            let word = line.split().0;
            let fits = match is_lower {
                true => word == word.to_ascii_lowercase(),
                false => word == word.to_ascii_uppercase(),
            };
            if !fits {
                let text = format!("Most instructions are {casing}, but '{word}' is not");
                self.warn("ConsistentInstructionCasing", line.lines, text);
            }
        }
    }

    fn check_from(&mut self, line: &Line, from: &str, arguments: &str) {
        let words: Vec<&str> = arguments.split_whitespace().collect();
        let at = line.lines;
        let [.., word, name] = words[..] else {
            return;
        };
        if !word.eq_ignore_ascii_case("AS") {
            return;
        }
        self.check_comment(line, "FROM", name);
        if word.chars().all(char::is_uppercase) != from.chars().all(char::is_uppercase) {
            let text = format!("Write '{word}' in the same case as '{from}'");
            self.warn("FromAsCasing", at, text);
        }
        if name != name.to_ascii_lowercase() {
            let text = format!("Write the stage name '{name}' in lower case");
            self.warn("StageNameCasing", at, text);
        }
    }

    /// A comment right above an instruction should describe what the instruction names.
    fn check_comment(&mut self, line: &Line, word: &str, name: &str) {
        let is_right_above = |number: u32| number + 1 == line.lines.first;
        let is_meant = line
            .comments
            .last()
            .is_some_and(|last| is_right_above(last.0));
        let is_description = |text: &str| {
            let about = text.strip_prefix(name);
            about.is_some_and(|about| about.starts_with(' ')) || text.starts_with("check=")
        };
        if is_meant && !line.comments.iter().any(|(_, text)| is_description(text)) {
            let text = format!("To describe this {word}, begin the comment with `# {name}`");
            self.warn("InvalidDefinitionDescription", line.lines, text);
        }
    }

    fn check_pairs(&mut self, line: &Line, word: &str, arguments: &str) {
        let first = arguments.split_whitespace().next();
        if first.is_some_and(|first| !first.contains('=')) {
            let text = format!("{word} without = is obsolete; write NAME=VALUE");
            self.warn("LegacyKeyValueFormat", line.lines, text);
        }
    }

    fn check_name(&mut self, stage: &Stage, before: &[Stage]) {
        let (name, at) = (&stage.name, stage.lines);
        if RESERVED_NAMES.contains(&name.as_str()) {
            let text = format!("This stage has the reserved name {name:?}");
            self.warn("ReservedStageName", at, text);
        }
        if !name.is_empty() && before.iter().any(|other| other.name == *name) {
            let text = format!("An earlier stage is also named {name:?}");
            self.warn("DuplicateStageName", at, text);
        }
    }
}
