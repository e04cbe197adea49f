//! The Dockerfile and the `.dockerignore` of a build.

use std::path::Path;
use std::sync::Arc;

use skep_dockerfile::lint::{LintRules, LintWarning, rule_description, rule_url};
use skep_dockerfile::{Dockerfile, LineRange};

use crate::BuildError;
use crate::cache::Cache;
use crate::client::BuildClient;
use crate::client_files::{fetch_files, ignore_patterns, parse_ignore_file, read_file};
use crate::error::SourceLines;
use crate::plan::BuildOptions;
use crate::progress::ProgressEvent;
use crate::report::Reporter;

pub(crate) struct Definition {
    pub name: Arc<str>,
    pub text: Arc<str>,
    pub file: Dockerfile,
    /// Patterns of what stays at the client. What is wrong with them is reported by a step of its own.
    pub ignored: Result<Vec<String>, BuildError>,
    /// The step by which it was loaded.
    step: String,
}

impl Definition {
    pub async fn load(
        cache: &Cache,
        client: &dyn BuildClient,
        options: &BuildOptions,
        reporter: &Reporter,
    ) -> Result<Self, BuildError> {
        let scratch = cache.scratch()?;
        let name = options.file.trim_start_matches("./").to_owned();
        let title = format!("[internal] load build definition from {name}");
        let report = reporter.internal("Dockerfile", &title);
        let step = report.id().to_owned();
        let own_ignore = format!("{name}.dockerignore");
        // Some call it so where case does not matter.
        let lower = name.to_lowercase();
        let wanted = vec![name.clone(), own_ignore.clone(), lower.clone()];
        let (synced, ignored) = tokio::join!(
            fetch_files(client, "dockerfile", wanted, scratch.path()),
            ignore_patterns(cache, client, "context")
        );
        let text = synced.and_then(|()| read(scratch.path(), &[&name, &lower]));
        let text = report.finish(text)?;
        // An ignore file named after the Dockerfile takes precedence over that of the context.
        let ignored = match read_file(scratch.path(), &own_ignore)? {
            Some(text) => parse_ignore_file(&text),
            None => ignored,
        };
        let (name, text): (Arc<str>, Arc<str>) = (name.into(), text.into());
        let mut file = Dockerfile::parse(&text).map_err(|error| {
            let location = location(&name, &text, error.lines);
            BuildError::Invalid(error.to_string()).at(location, &step)
        })?;
        if let Some(rules) = options.arguments.get("BUILDKIT_DOCKERFILE_CHECK") {
            let rules = LintRules::parse(rules).map_err(|why| {
                let what = "failed to parse build-arg:BUILDKIT_DOCKERFILE_CHECK";
                BuildError::Invalid(format!("{what}: {why}"))
            })?;
            file.lint_rules.replace(rules);
        }
        Ok(Self {
            name,
            text,
            file,
            ignored,
            step,
        })
    }

    /// Adds the Dockerfile lines that caused an error.
    pub fn locate_error(&self, lines: LineRange, error: BuildError) -> BuildError {
        error.at(location(&self.name, &self.text, lines), &self.step)
    }

    pub fn source(&self, lines: LineRange) -> SourceLines {
        SourceLines {
            file: self.name.clone(),
            text: self.text.clone(),
            lines,
        }
    }

    /// Sends the warnings to the client.
    pub fn report(&self, warnings: &[LintWarning], reporter: &Reporter) {
        for warning in warnings {
            let (rule, lines) = (warning.rule, warning.lines);
            reporter.send(ProgressEvent::Warning {
                step: self.step.clone(),
                message: format!("{rule}: {} (line {})", warning.text, lines.first),
                detail: vec![rule_description(rule).to_owned()],
                page: rule_url(rule),
                source: self.source(lines),
            });
        }
    }

    /// Turns warnings into an error, if the Dockerfile or the user requests that.
    pub fn violation(&self, warnings: &[LintWarning]) -> Option<BuildError> {
        if warnings.is_empty() || !self.file.lint_rules.is_error {
            return None;
        }
        let mut broken: Vec<&str> = warnings.iter().map(|warning| warning.rule).collect();
        broken.sort_unstable();
        broken.dedup();
        let text = format!("lint violation found for rules: {}", broken.join(", "));
        Some(BuildError::Invalid(text))
    }
}

fn location(name: &Arc<str>, text: &Arc<str>, lines: LineRange) -> Option<SourceLines> {
    lines.is_some().then(|| SourceLines {
        file: name.clone(),
        text: text.clone(),
        lines,
    })
}

fn read(dir: &Path, names: &[&str]) -> Result<String, BuildError> {
    for name in names {
        if let Some(text) = read_file(dir, name)? {
            return Ok(text);
        }
    }
    let name = names.first().unwrap_or(&"Dockerfile");
    let why = format!("failed to read dockerfile: open {name}: no such file or directory");
    Err(BuildError::NotFound(why))
}
