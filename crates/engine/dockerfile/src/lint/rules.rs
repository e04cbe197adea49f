//! The rules of build checks, with BuildKit's names and descriptions, and which of them are switched on.

use skep_objects::go_bool;

use crate::line_range::LineRange;

struct Rule {
    name: &'static str,
    description: &'static str,
    is_experimental: bool,
}

const fn rule(name: &'static str, description: &'static str) -> Rule {
    Rule {
        name,
        description,
        is_experimental: false,
    }
}

const fn experimental(name: &'static str, description: &'static str) -> Rule {
    Rule {
        name,
        description,
        is_experimental: true,
    }
}

const RULES: [Rule; 22] = [
    rule(
        "ConsistentInstructionCasing",
        "All commands within the Dockerfile should use the same casing (either upper or lower)",
    ),
    experimental(
        "CopyIgnoredFile",
        "Attempting to Copy file that is excluded by .dockerignore",
    ),
    rule("DuplicateStageName", "Stage names should be unique"),
    rule(
        "ExposeInvalidFormat",
        "IP address and host-port mapping should not be used in EXPOSE instruction. This will become an \
         error in a future release",
    ),
    rule(
        "ExposeProtoCasing",
        "Protocol in EXPOSE instruction should be lowercase",
    ),
    rule(
        "FromAsCasing",
        "The 'as' keyword should match the case of the 'from' keyword",
    ),
    rule(
        "FromPlatformFlagConstDisallowed",
        "FROM --platform flag should not use a constant value",
    ),
    rule(
        "InvalidBaseImagePlatform",
        "Base image platform does not match expected target platform",
    ),
    rule(
        "InvalidDefaultArgInFrom",
        "Default value for global ARG results in an empty or invalid base image name",
    ),
    experimental(
        "InvalidDefinitionDescription",
        "Comment for build stage or argument should follow the format: `# <arg/stage name> <description>`. \
         If this is not intended to be a description comment, add an empty line or comment between the \
         instruction and the comment.",
    ),
    rule(
        "JSONArgsRecommended",
        "JSON arguments recommended for ENTRYPOINT/CMD to prevent unintended behavior related to OS signals",
    ),
    rule(
        "LegacyKeyValueFormat",
        "Legacy key/value format with whitespace separator should not be used",
    ),
    rule(
        "MaintainerDeprecated",
        "The MAINTAINER instruction is deprecated, use a label instead to define an image author",
    ),
    rule(
        "MultipleInstructionsDisallowed",
        "Multiple instructions of the same type should not be used in the same stage",
    ),
    rule(
        "NoEmptyContinuation",
        "Empty continuation lines will become errors in a future release",
    ),
    rule(
        "RedundantTargetPlatform",
        "Setting platform to predefined $TARGETPLATFORM in FROM is redundant as this is the default behavior",
    ),
    rule(
        "ReservedStageName",
        "Reserved words should not be used as stage names",
    ),
    rule(
        "SecretsUsedInArgOrEnv",
        "Sensitive data should not be used in the ARG or ENV commands",
    ),
    rule("StageNameCasing", "Stage names should be lowercase"),
    rule("UndefinedArgInFrom", "FROM command must use declared ARGs"),
    rule(
        "UndefinedVar",
        "Variables should be defined before their use",
    ),
    rule(
        "WorkdirRelativePath",
        "Relative workdir without an absolute workdir declared within the build can have unexpected results \
         if the base image changes",
    ),
];

fn find(name: &str) -> Option<&'static Rule> {
    RULES.iter().find(|rule| rule.name == name)
}

#[must_use]
pub fn rule_description(name: &str) -> &'static str {
    find(name).map_or("", |rule| rule.description)
}

/// The address of Docker's page on a rule; empty where there is none.
#[must_use]
pub fn rule_url(name: &str) -> String {
    if name == "InvalidBaseImagePlatform" {
        return String::new();
    }
    let letters: Vec<char> = name.chars().collect();
    let mut words = String::new();
    for (at, letter) in letters.iter().enumerate() {
        let is_small = |at: usize| letters.get(at).is_some_and(|letter| letter.is_lowercase());
        // A word begins with the last capital of several.
        if at > 0 && letter.is_uppercase() && (is_small(at - 1) || is_small(at + 1)) {
            words.push('-');
        }
        words.push(letter.to_ascii_lowercase());
    }
    format!("https://docs.docker.com/go/dockerfile/rule/{words}/")
}

/// Which warnings are given, and whether they are errors: `# check=skip=A,B;error=true`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LintRules {
    /// Rules that are switched off; `all` is every one.
    pub skipped: Vec<String>,
    /// Experimental rules that are switched on; `all` is every one.
    pub experimental: Vec<String>,
    /// Whether a warning fails the build.
    pub is_error: bool,
    /// Rules that comments above single instructions switch off for these.
    local: Vec<(LineRange, Vec<String>)>,
}

impl LintRules {
    /// Reads the directive's value.
    ///
    /// # Errors
    /// An option that is not known.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut rules = Self::default();
        // What follows is for users.
        let text = text.split("//").next().unwrap_or_default().trim();
        for option in text.split(';').filter(|_| !text.is_empty()) {
            let Some((key, value)) = option.split_once('=') else {
                return Err(format!("invalid check option {option:?}"));
            };
            let names = || {
                value
                    .split(',')
                    .map(|name| name.trim().to_owned())
                    .collect()
            };
            match key.trim() {
                "skip" => rules.skipped = names(),
                "experimental" => rules.experimental = names(),
                "error" => {
                    rules.is_error = go_bool::parse(value.trim()).ok_or_else(|| {
                        let why = format!(
                            "strconv.ParseBool: parsing {:?}: invalid syntax",
                            value.trim()
                        );
                        format!("failed to parse check option {option:?}: {why}")
                    })?;
                }
                other => return Err(format!("invalid check option {other:?}")),
            }
        }
        Ok(rules)
    }

    /// Replaces the rules of the whole file; those of single instructions stay.
    pub fn replace(&mut self, others: Self) {
        let local = std::mem::take(&mut self.local);
        *self = Self { local, ..others };
    }

    /// Notes comments above an instruction: `# check=skip=A`.
    pub(crate) fn add_local<'a>(
        &mut self,
        lines: LineRange,
        comments: impl Iterator<Item = &'a str>,
    ) {
        let rules = comments.filter_map(|comment| {
            let (name, value) = comment.split_once('=')?;
            let is_it = name.trim().eq_ignore_ascii_case("check");
            // A directive that makes no sense is a comment like any other.
            is_it.then(|| Self::parse(value).ok()).flatten()
        });
        let skipped: Vec<String> = rules.flat_map(|rules| rules.skipped).collect();
        if !skipped.is_empty() {
            self.local.push((lines, skipped));
        }
    }

    /// Whether a rule is switched on in a line.
    #[must_use]
    pub fn is_enabled(&self, name: &str, line: u32) -> bool {
        let has = |names: &[String]| names.iter().any(|own| own == "all" || own == name);
        let here = self.local.iter();
        let mut here = here.filter(|(lines, _)| lines.contains(line));
        if here.any(|(_, skipped)| has(skipped)) {
            return false;
        }
        match find(name).is_some_and(|rule| rule.is_experimental) {
            true => has(&self.experimental),
            false => !has(&self.skipped),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_chosen_by_name_and_by_line() {
        let mut rules =
            LintRules::parse("skip=A, B;error=true;experimental=CopyIgnoredFile").unwrap();
        assert!(rules.is_error && !rules.is_enabled("A", 1) && rules.is_enabled("C", 1));
        assert!(rules.is_enabled("CopyIgnoredFile", 1));
        assert!(!rules.is_enabled("InvalidDefinitionDescription", 1));
        rules.add_local(
            LineRange { first: 3, last: 4 },
            ["VERSION is it", "check=skip=C // why"].into_iter(),
        );
        assert!(!rules.is_enabled("C", 4) && rules.is_enabled("C", 5) && rules.is_enabled("D", 4));
        rules.replace(LintRules::parse("skip=D").unwrap());
        assert!(rules.is_enabled("A", 1) && !rules.is_enabled("D", 1) && !rules.is_enabled("C", 3));
    }

    #[test]
    fn options_that_make_no_sense_are_named() {
        let refused = |text| LintRules::parse(text).unwrap_err();
        assert_eq!(refused("x=y"), "invalid check option \"x\"");
        assert_eq!(refused("skip"), "invalid check option \"skip\"");
        assert!(refused("error=yes").ends_with("parsing \"yes\": invalid syntax"));
    }

    #[test]
    fn pages_are_found_by_name() {
        let end = |name| rule_url(name).rsplit('/').nth(1).map(str::to_owned);
        assert_eq!(end("JSONArgsRecommended").unwrap(), "json-args-recommended");
        assert_eq!(
            end("SecretsUsedInArgOrEnv").unwrap(),
            "secrets-used-in-arg-or-env"
        );
    }
}
