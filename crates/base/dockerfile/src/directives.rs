//! Parser directives at the top of a Dockerfile: `# syntax=`, `# escape=`, `# check=`.

use crate::line_range::LineRange;
use crate::lint::LintRules;
use crate::parse_error::ParseError;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Directives {
    /// The escape and line continuation character.
    pub escape: char,
    pub lint: LintRules,
}

/// The front end that is built in, by both of its names.
const FRONT_ENDS: [&str; 2] = ["docker/dockerfile", "docker/dockerfile-upstream"];

impl Directives {
    pub fn read(text: &str) -> Result<Self, ParseError> {
        let mut read = Self {
            escape: '\\',
            lint: LintRules::default(),
        };
        let mut seen: Vec<String> = Vec::new();
        for (number, line) in (1..).zip(text.lines()) {
            if number == 1 && line.starts_with("#!") {
                continue;
            }
            let Some((name, value)) = directive(line) else {
                break;
            };
            if seen.contains(&name) {
                let why = format!("only one {name} parser directive can be used");
                return Err(ParseError::new(LineRange::at(number), why));
            }
            match name.as_str() {
                "syntax" => check_syntax(value)
                    .map_err(|why| ParseError::new(LineRange::at(number), why))?,
                "escape" => {
                    read.escape = match value {
                        "\\" => '\\',
                        "`" => '`',
                        _ => {
                            let why = format!("invalid ESCAPE '{value}'. Must be ` or \\");
                            return Err(ParseError::new(LineRange::at(number), why));
                        }
                    };
                }
                "check" => {
                    let rules = LintRules::parse(value);
                    read.lint = rules.map_err(|why| ParseError::new(LineRange::at(number), why))?;
                }
                // A comment like any other: it ends the directives.
                _ => break,
            }
            seen.push(name);
        }
        Ok(read)
    }
}

/// `# name = value`.
fn directive(line: &str) -> Option<(String, &str)> {
    let (name, value) = line.trim().strip_prefix('#')?.split_once('=')?;
    let (name, value) = (name.trim(), value.trim());
    let is_name = name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name.chars().all(|letter| letter.is_ascii_alphanumeric());
    (is_name && !value.is_empty()).then(|| (name.to_ascii_lowercase(), value))
}

/// Refuses any front end but `docker/dockerfile:1`, which is built in.
///
/// # Errors
/// The front end is not supported.
pub fn check_syntax(name: &str) -> Result<(), String> {
    let image = name.split_whitespace().next().unwrap_or_default();
    let path = image.strip_prefix("docker.io/").unwrap_or(image);
    let (path, _digest) = path.split_once('@').unwrap_or((path, ""));
    let (path, tag) = path.split_once(':').unwrap_or((path, "latest"));
    let is_first = tag == "1" || tag.starts_with("1.") || tag.starts_with("1-");
    let is_known = is_first || ["latest", "master", "labs", "experimental"].contains(&tag);
    match FRONT_ENDS.contains(&path) && is_known {
        true => Ok(()),
        false => Err(format!(
            "frontend {image} is not supported: skep reads Dockerfiles as docker/dockerfile:1 does"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directives_end_with_the_first_other_line() {
        let read = |text| Directives::read(text).map(|read| read.escape);
        assert_eq!(
            read("# syntax=docker/dockerfile:1.7\n# escape=`\nFROM a"),
            Ok('`')
        );
        assert_eq!(read("#ESCAPE = `\n"), Ok('`'));
        assert_eq!(read("# a comment\n# escape=`\n"), Ok('\\'));
        assert_eq!(read("FROM a\n# escape=x\n"), Ok('\\'));
        let refused = |text| read(text).unwrap_err().to_string();
        assert!(refused("# escape=x").ends_with("Must be ` or \\"));
        assert!(refused("# escape=`\n# escape=`").contains("only one escape"));
    }

    #[test]
    fn other_front_ends_are_refused_by_name() {
        for own in [
            "docker/dockerfile:1",
            "docker.io/docker/dockerfile:1.10-labs",
            "docker/dockerfile-upstream:master",
            "docker/dockerfile",
        ] {
            assert_eq!(check_syntax(own), Ok(()), "{own}");
        }
        for other in [
            "tonistiigi/buildpacks",
            "docker/dockerfile:2",
            "me/dockerfile:1",
        ] {
            assert!(check_syntax(other).unwrap_err().contains(other));
        }
    }
}
