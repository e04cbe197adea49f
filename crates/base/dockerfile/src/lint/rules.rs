//! The rules of build checks, with BuildKit's names, and which of them are switched on.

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
        "Instructions mix upper and lower case",
    ),
    experimental(
        "CopyIgnoredFile",
        "A source of COPY or ADD is left out of the context by .dockerignore",
    ),
    rule("DuplicateStageName", "Two stages have the same name"),
    rule(
        "ExposeInvalidFormat",
        "EXPOSE takes container ports, without a host address or host port",
    ),
    rule(
        "ExposeProtoCasing",
        "EXPOSE has a protocol with capital letters",
    ),
    rule("FromAsCasing", "FROM and AS are written in different cases"),
    rule(
        "FromPlatformFlagConstDisallowed",
        "A fixed platform in FROM prevents builds for other platforms",
    ),
    rule(
        "InvalidBaseImagePlatform",
        "The base image is for another platform than the build",
    ),
    rule(
        "InvalidDefaultArgInFrom",
        "Without build arguments, FROM names no valid image",
    ),
    experimental(
        "InvalidDefinitionDescription",
        "A comment directly above FROM or ARG is its description, and begins with its name",
    ),
    rule(
        "JSONArgsRecommended",
        "In shell form, the program of CMD or ENTRYPOINT may not receive signals",
    ),
    rule(
        "LegacyKeyValueFormat",
        "ENV or LABEL has no = between a name and its value",
    ),
    rule(
        "MaintainerDeprecated",
        "MAINTAINER is obsolete; the label org.opencontainers.image.authors replaces it",
    ),
    rule(
        "MultipleInstructionsDisallowed",
        "Only a stage's last CMD, ENTRYPOINT or HEALTHCHECK has an effect",
    ),
    rule(
        "NoEmptyContinuation",
        "An instruction continues across a blank line",
    ),
    rule(
        "RedundantTargetPlatform",
        "--platform=$TARGETPLATFORM has no effect in FROM",
    ),
    rule(
        "ReservedStageName",
        "A stage has a name with a special meaning, such as scratch",
    ),
    rule(
        "SecretsUsedInArgOrEnv",
        "A secret in ARG or ENV can be read from the image",
    ),
    rule("StageNameCasing", "A stage's name has capital letters"),
    rule(
        "UndefinedArgInFrom",
        "FROM uses a variable that no global ARG declares",
    ),
    rule(
        "UndefinedVar",
        "A variable is used where no ARG or ENV has set it",
    ),
    rule(
        "WorkdirRelativePath",
        "A stage's first WORKDIR is relative, so it depends on the base image",
    ),
];

fn find(name: &str) -> Option<&'static Rule> {
    RULES.iter().find(|rule| rule.name == name)
}

#[must_use]
pub fn rule_description(name: &str) -> &'static str {
    find(name).map_or("", |rule| rule.description)
}

/// The URL of Docker's documentation for a rule, or empty.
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
    /// Rules that a comment disables for a single instruction.
    local: Vec<(LineRange, Vec<String>)>,
}

impl LintRules {
    /// Reads the directive's value.
    ///
    /// # Errors
    /// An option that is not known.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut rules = Self::default();
        // The rest is a comment.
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
            // An invalid directive is an ordinary comment.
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
