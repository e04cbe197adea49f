//! Instructions with their arguments, as they were written: variables in them are not replaced yet.

use serde_json::Value;

use crate::arguments::ArgumentForm;
use crate::copy::Copy;
use crate::expansion::Expander;
use crate::flags::Flags;
use crate::healthcheck;
use crate::here_documents::HereDocument;
use crate::line_range::LineRange;
use crate::lines::{self, Line};
use crate::mounts::Mount;
use crate::parse_error::ParseError;
use crate::suggest::suggestion;
use crate::variables::{Variable, parse_variables, words};

/// The instruction keywords.
const NAMES: [&str; 18] = [
    "ADD",
    "ARG",
    "CMD",
    "COPY",
    "ENTRYPOINT",
    "ENV",
    "EXPOSE",
    "FROM",
    "HEALTHCHECK",
    "LABEL",
    "MAINTAINER",
    "ONBUILD",
    "RUN",
    "SHELL",
    "STOPSIGNAL",
    "USER",
    "VOLUME",
    "WORKDIR",
];

/// An instruction and its location.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Instruction {
    pub kind: InstructionKind,
    /// As one line, with the keyword in upper case.
    pub text: String,
    pub lines: LineRange,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InstructionKind {
    Arg(Vec<(String, Option<String>)>),
    Cmd(ArgumentForm),
    Copy(Copy),
    Entrypoint(ArgumentForm),
    Env(Vec<Variable>),
    Expose(Vec<String>),
    Healthcheck(Value),
    Label(Vec<Variable>),
    Maintainer(String),
    OnBuild(String),
    Run(Run),
    Shell(Vec<String>),
    StopSignal(String),
    User(String),
    Volume(Vec<String>),
    Workdir(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    pub command: ArgumentForm,
    /// Values of `--mount`.
    pub mounts: Vec<String>,
    /// `--network`.
    pub network: NetworkMode,
    /// Whether it is privileged: `--security=insecure`.
    pub is_insecure: bool,
    pub documents: Vec<HereDocument>,
}

/// The network of a step.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum NetworkMode {
    /// The network of the whole build.
    #[default]
    Default,
    None,
    /// The host's.
    Host,
}

impl Instruction {
    /// Reads one instruction that is not in a Dockerfile: a trigger of a base image (`ONBUILD`), or a change of
    /// `docker commit`.
    ///
    /// # Errors
    /// The text is not exactly one instruction.
    pub fn parse(text: &str) -> Result<Self, ParseError> {
        let lines = lines::read(text, '\\')?;
        match &lines[..] {
            [line] => Self::of_line(line, '\\'),
            _ => Err(ParseError::new(
                LineRange::at(1),
                format!("{text:?} is not one instruction"),
            )),
        }
    }

    pub(crate) fn of_line(line: &Line, escape: char) -> Result<Self, ParseError> {
        let (word, arguments) = line.split();
        let name = word.to_ascii_uppercase();
        let kind = InstructionKind::parse(&name, arguments, &line.documents, escape);
        Ok(Self {
            kind: kind.map_err(|why| ParseError::new(line.lines, why))?,
            text: format!("{name} {arguments}"),
            lines: line.lines,
        })
    }
}

impl InstructionKind {
    /// Reads the arguments of the instruction `name`, which is in capitals.
    pub(crate) fn parse(
        name: &str,
        arguments: &str,
        documents: &[HereDocument],
        escape: char,
    ) -> Result<Self, String> {
        if !NAMES.contains(&name) {
            let hint = suggestion(name, NAMES);
            return Err(format!("unknown instruction: {name}{hint}"));
        }
        if arguments.is_empty() && !matches!(name, "CMD" | "ENTRYPOINT" | "RUN") {
            let count = match name {
                "WORKDIR" | "USER" | "STOPSIGNAL" | "MAINTAINER" => "exactly one argument",
                _ => "at least one argument",
            };
            return Err(format!("{name} requires {count}"));
        }
        let line = || arguments.to_owned();
        Ok(match name {
            "ADD" | "COPY" => Self::Copy(Copy::parse(name, arguments, documents, escape)?),
            "ARG" => Self::Arg(build_arguments(arguments, escape)?),
            "CMD" => Self::Cmd(ArgumentForm::parse(arguments)?),
            "ENTRYPOINT" => Self::Entrypoint(ArgumentForm::parse(arguments)?),
            "ENV" => Self::Env(parse_variables(name, arguments, escape)?),
            "LABEL" => Self::Label(parse_variables(name, arguments, escape)?),
            "EXPOSE" => Self::Expose(arguments.split_whitespace().map(str::to_owned).collect()),
            "HEALTHCHECK" => Self::Healthcheck(healthcheck::parse(arguments, escape)?),
            "MAINTAINER" => Self::Maintainer(line()),
            "ONBUILD" => Self::OnBuild(trigger(arguments, documents)?),
            "RUN" => Self::Run(Run::parse(arguments, documents, escape)?),
            "SHELL" => match ArgumentForm::parse(arguments)? {
                ArgumentForm::Exec(words) if !words.is_empty() => Self::Shell(words),
                _ => return Err("SHELL requires the arguments to be in JSON form".to_owned()),
            },
            "STOPSIGNAL" => Self::StopSignal(line()),
            "USER" => Self::User(line()),
            "VOLUME" => Self::Volume(ArgumentForm::parse(arguments)?.into_words()),
            "WORKDIR" => Self::Workdir(line()),
            // `FROM` begins a stage, and is read there.
            _ => return Err(format!("{name} is not allowed here")),
        })
    }
}

impl Run {
    fn parse(text: &str, documents: &[HereDocument], escape: char) -> Result<Self, String> {
        let (mut flags, arguments) = Flags::take(text, escape);
        let mounts = flags.texts("mount")?;
        for mount in mounts.iter().filter(|mount| !mount.contains('$')) {
            Mount::parse(mount, &Expander::new(&[]))?;
        }
        let network = match flags.text("network")?.as_str() {
            "" | "default" => NetworkMode::Default,
            "none" => NetworkMode::None,
            "host" => NetworkMode::Host,
            other => return Err(format!("invalid network mode: {other:?}")),
        };
        let is_insecure = match flags.text("security")?.as_str() {
            "" | "sandbox" => false,
            "insecure" => true,
            other => return Err(format!("security {other:?} is not valid")),
        };
        if !flags.texts("device")?.is_empty() {
            return Err("RUN --device is not supported".to_owned());
        }
        flags.finish()?;
        if arguments.is_empty() {
            return Err("RUN requires at least one argument".to_owned());
        }
        Ok(Self {
            command: ArgumentForm::parse(arguments)?,
            mounts,
            network,
            is_insecure,
            documents: documents.to_vec(),
        })
    }
}

/// `NAME`, or `NAME=value`, any number of them.
fn build_arguments(text: &str, escape: char) -> Result<Vec<(String, Option<String>)>, String> {
    let argument = |word: String| {
        let (name, value) = match word.split_once('=') {
            Some((name, value)) => (name.to_owned(), Some(value.to_owned())),
            None => (word, None),
        };
        match name.is_empty() {
            true => Err("ARG names can not be blank".to_owned()),
            false => Ok((name, value)),
        }
    };
    words(text, escape).into_iter().map(argument).collect()
}

/// An `ONBUILD` trigger, with its here-documents.
fn trigger(text: &str, documents: &[HereDocument]) -> Result<String, String> {
    let word = text.split_whitespace().next().unwrap_or_default();
    match word.to_ascii_uppercase().as_str() {
        "ONBUILD" => Err("Chaining ONBUILD via `ONBUILD ONBUILD` isn't allowed".to_owned()),
        word @ ("FROM" | "MAINTAINER") => {
            Err(format!("{word} isn't allowed as an ONBUILD trigger"))
        }
        _ => {
            let document =
                |document: &HereDocument| format!("\n{}{}", document.text, document.name);
            Ok(text.to_owned() + &documents.iter().map(document).collect::<String>())
        }
    }
}
