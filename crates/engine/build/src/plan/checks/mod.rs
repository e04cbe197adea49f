//! BuildKit's build checks of what depends on values: they are noted while the plan is made.

mod ignored_copies;

use std::collections::BTreeMap;

use skep_dockerfile::lint::LintWarning;
use skep_dockerfile::{
    ArgumentForm, Dockerfile, Instruction, InstructionKind, LineRange, Stage, closest,
};
use skep_objects::platform::Platform;
use skep_objects::reference::Reference;

use super::arguments::GlobalArguments;
use super::commands::Position;
use super::compile::{BaseImage, Compiler, Plan};
use super::options::BuildOptions;
use super::stage::StageState;
use ignored_copies::ignored_copies;

/// What build checks must know of the instructions so far.
#[derive(Debug, Clone, Default)]
pub(super) struct StageChecks {
    /// Lines of the last instruction of which only one counts.
    single: BTreeMap<&'static str, LineRange>,
    has_workdir: bool,
}

/// Words that mark a name as secret, and words that mark it as not secret.
const SECRETS: [&str; 11] = [
    "apikey",
    "auth",
    "credential",
    "credentials",
    "key",
    "password",
    "pword",
    "passwd",
    "psw",
    "secret",
    "token",
];
const NO_SECRETS: [&str; 3] = ["public", "file", "version"];

impl Compiler<'_> {
    fn warn(&mut self, rule: &'static str, instruction: &Instruction, text: String) {
        self.warn_at(rule, instruction.lines, text);
    }

    fn warn_at(&mut self, rule: &'static str, lines: LineRange, text: String) {
        self.warnings.push(LintWarning { rule, text, lines });
    }

    /// Notes variables that nothing sets.
    pub fn warn_of_unset(
        &mut self,
        unset: Vec<String>,
        state: &StageState,
        position: Position<'_>,
    ) {
        for name in unset {
            let known = state.env.iter().filter_map(|pair| pair.split('=').next());
            let near = closest(&name, known);
            let near = near.map_or(String::new(), |near| format!(" (did you mean ${near}?)"));
            let text = format!("No ARG or ENV sets '${name}'{near}");
            self.warn("UndefinedVar", position.instruction, text);
        }
    }

    /// Checks an instruction before it changes the stage.
    pub fn check(&mut self, state: &mut StageState, instruction: &Instruction) {
        match &instruction.kind {
            InstructionKind::Cmd(command) => self.check_command(state, instruction, "CMD", command),
            InstructionKind::Entrypoint(command) => {
                self.check_command(state, instruction, "ENTRYPOINT", command);
            }
            InstructionKind::Healthcheck(_) => self.check_single(state, instruction, "HEALTHCHECK"),
            InstructionKind::Env(variables) => {
                let names = variables.iter().map(|variable| variable.name.as_str());
                self.check_secrets("ENV", names, instruction);
            }
            InstructionKind::Arg(arguments) => {
                let names = arguments.iter().map(|(name, _)| name.as_str());
                self.check_secrets("ARG", names, instruction);
            }
            _ => {}
        }
    }

    fn check_command(
        &mut self,
        state: &mut StageState,
        instruction: &Instruction,
        word: &'static str,
        command: &ArgumentForm,
    ) {
        let has_shell = !state.texts("Shell").is_empty();
        if matches!(command, ArgumentForm::Shell(line) if !line.is_empty()) && !has_shell {
            let text =
                format!("{word} in shell form may not receive signals; write it as a JSON array");
            self.warn("JSONArgsRecommended", instruction, text);
        }
        self.check_single(state, instruction, word);
    }

    /// Only the last of them counts, so the warning is about the one before.
    fn check_single(
        &mut self,
        state: &mut StageState,
        instruction: &Instruction,
        word: &'static str,
    ) {
        let lines = instruction.lines;
        if let Some(before) = state.checks.single.insert(word, lines) {
            let text = format!("A later {word} in this stage overrides this one");
            self.warn_at("MultipleInstructionsDisallowed", before, text);
        }
    }

    fn check_secrets<'n>(
        &mut self,
        word: &str,
        names: impl Iterator<Item = &'n str>,
        instruction: &Instruction,
    ) {
        for name in names {
            let lower = name.to_ascii_lowercase();
            let has = |words: &[&str]| lower.split('_').any(|part| words.contains(&part));
            if has(&SECRETS) && !has(&NO_SECRETS) {
                let text =
                    format!("{word} {name:?} may leave a secret in the image; use a secret mount");
                self.warn("SecretsUsedInArgOrEnv", instruction, text);
            }
        }
    }

    /// The base image may have another directory some day.
    pub fn check_workdir(&mut self, state: &mut StageState, path: &str, position: Position<'_>) {
        let had_one = std::mem::replace(&mut state.checks.has_workdir, true);
        if !had_one && !path.starts_with('/') {
            let text = format!("WORKDIR {path:?} is relative, so it depends on the base image");
            self.warn("WorkdirRelativePath", position.instruction, text);
        }
    }

    /// Gives the port as the image has it: places on the host mean nothing there.
    pub fn check_port(&mut self, port: &str, position: Position<'_>) -> String {
        let (ports, protocol) = port.split_once('/').unwrap_or((port, ""));
        if protocol != protocol.to_ascii_lowercase() {
            let text = format!("Write the protocol of '{port}' in lower case");
            self.warn("ExposeProtoCasing", position.instruction, text);
        }
        let Some((_, inside)) = ports.rsplit_once(':') else {
            return port.to_owned();
        };
        let text = format!("EXPOSE takes only container ports, not '{port}'");
        self.warn("ExposeInvalidFormat", position.instruction, text);
        match protocol {
            "" => inside.to_owned(),
            protocol => format!("{inside}/{protocol}"),
        }
    }

    /// Checks every `FROM`, whether its stage is needed or not.
    pub fn check_stages(&mut self) {
        let defaults = BuildOptions::default();
        let defaults = GlobalArguments::new(self.file, &defaults, &self.target).ok();
        for stage in &self.file.stages {
            self.check_from(stage);
            let expand = |all: &GlobalArguments| all.expand(&stage.base, self.file.escape).ok();
            let name = defaults.as_ref().and_then(expand);
            if name.is_some_and(|name| Reference::parse(&name.text).is_err()) {
                let text = format!(
                    "Without build arguments, {} names no valid image",
                    stage.base
                );
                self.warn_at("InvalidDefaultArgInFrom", stage.lines, text);
            }
        }
    }

    fn check_from(&mut self, stage: &Stage) {
        let lines = stage.lines;
        for text in [&stage.base, &stage.platform] {
            let expanded = self.globals.expand(text, self.file.escape);
            for name in expanded.map(|expanded| expanded.unset).unwrap_or_default() {
                let declared = self.file.arguments.iter().flat_map(argument_names);
                let near = closest(&name, declared);
                if near == Some(&name) {
                    // It has no value, which is another thing.
                    continue;
                }
                let near = near.map_or(String::new(), |near| format!(" (did you mean {near}?)"));
                let text = format!("No global ARG declares '{name}'{near}");
                self.warn_at("UndefinedArgInFrom", lines, text);
            }
        }
        let platform = stage.platform.as_str();
        if matches!(platform, "$TARGETPLATFORM" | "${TARGETPLATFORM}") {
            let text = format!("--platform={platform} has no effect in FROM");
            self.warn_at("RedundantTargetPlatform", lines, text);
        } else if let Ok(constant) = Platform::parse(platform)
            && !platform.contains('$')
            && !stage.name.contains(&constant.os)
            && !stage.name.contains(&constant.architecture)
        {
            let text =
                format!("This stage ignores the build's platform, and is always for {platform:?}");
            self.warn_at("FromPlatformFlagConstDisallowed", lines, text);
        }
    }

    /// Notes an image that does not run on what is built for.
    pub fn check_base(&mut self, image: &BaseImage, name: &str, wanted: &Platform, at: LineRange) {
        let own = image.config.platform();
        let is_known = !image.config.os.is_empty() && !image.config.architecture.is_empty();
        if is_known && (&own.os, &own.architecture) != (&wanted.os, &wanted.architecture) {
            let text = format!(
                "Image {name} is for {:?}, but the build is for {:?}",
                own.to_string(),
                wanted.to_string()
            );
            self.warn_at("InvalidBaseImagePlatform", at, text);
        }
    }
}

/// The names that an `ARG` declares.
fn argument_names(instruction: &Instruction) -> impl Iterator<Item = &str> {
    let arguments = match &instruction.kind {
        InstructionKind::Arg(arguments) => &arguments[..],
        _ => &[],
    };
    arguments.iter().map(|(name, _)| name.as_str())
}

/// The warnings of a build by the rules that are switched on, in the order of the lines.
pub(crate) fn enabled_warnings(
    file: &Dockerfile,
    plan: &Plan,
    ignored: &[String],
) -> Vec<LintWarning> {
    let mut warnings = plan.warnings.clone();
    warnings.extend(ignored_copies(&plan.graph, ignored));
    let rules = &file.lint_rules;
    warnings.retain(|warning| rules.is_enabled(warning.rule, warning.lines.first));
    warnings.sort_by_key(|warning| warning.lines.first);
    warnings
}

#[cfg(test)]
mod tests;
