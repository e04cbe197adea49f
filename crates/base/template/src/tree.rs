//! The syntax tree of a template, and the form of its parts in error messages.

use std::collections::BTreeMap;
use std::fmt::{Display, Formatter, Result};

/// A template, with the templates that it defines.
#[derive(Debug, Clone, Default)]
pub(super) struct Tree {
    pub(super) nodes: Vec<Node>,
    pub(super) named: BTreeMap<String, Vec<Node>>,
}

/// A node of a template.
#[derive(Debug, Clone)]
pub(super) enum Node {
    Text(String),
    /// Prints the value of a pipeline, unless it is assigned to a variable.
    Print(Pipe),
    If(Pipe, Vec<Node>, Vec<Node>),
    With(Pipe, Vec<Node>, Vec<Node>),
    Range(Pipe, Vec<Node>, Vec<Node>),
    /// Renders another template. Has its name and the position of the call.
    Template(String, Option<Pipe>, usize),
    /// `break`
    Break,
    /// `continue`
    Continue,
}

/// A pipeline of commands. Each gets the value of the one before as its last argument.
#[derive(Debug, Clone, Default)]
pub(super) struct Pipe {
    /// The variables that get the value.
    pub(super) names: Vec<String>,
    /// Whether the variables exist already (`=` instead of `:=`).
    pub(super) assigns: bool,
    pub(super) commands: Vec<Command>,
    pub(super) at: usize,
}

/// A function with its arguments, or a single operand, with its position.
#[derive(Debug, Clone)]
pub(super) struct Command {
    pub(super) terms: Vec<Term>,
    pub(super) at: usize,
}

/// An operand. The numbers are positions in the template.
#[derive(Debug, Clone)]
pub(super) enum Term {
    Dot,
    Nil,
    Bool(bool),
    Name(String, usize),
    Field(Vec<String>, usize),
    Variable(String, Vec<String>, usize),
    /// A text, and its form in the template.
    Text(String, String, usize),
    Number(serde_json::Number, String, usize),
    Nested(Pipe),
    /// Fields of a term that is not a field itself.
    Chain(Box<Term>, Vec<String>, usize),
}

impl Term {
    /// The position of the term. `None` for terms that cannot fail.
    pub(super) fn at(&self) -> Option<usize> {
        match self {
            Self::Dot | Self::Nil | Self::Bool(_) => None,
            Self::Name(_, at)
            | Self::Field(_, at)
            | Self::Variable(_, _, at)
            | Self::Text(_, _, at)
            | Self::Number(_, _, at)
            | Self::Chain(_, _, at) => Some(*at),
            Self::Nested(pipe) => Some(pipe.at),
        }
    }

    /// Splits off the last field of a term.
    pub(super) fn split_last(&self) -> Option<(Self, &str)> {
        let shorter = |names: &[String]| names[..names.len() - 1].to_vec();
        Some(match self {
            Self::Field(names, _) if names.len() == 1 => (Self::Dot, &names[0]),
            Self::Field(names, at) => (Self::Field(shorter(names), *at), names.last()?),
            Self::Variable(name, names, at) if !names.is_empty() => (
                Self::Variable(name.clone(), shorter(names), *at),
                names.last()?,
            ),
            Self::Chain(inner, names, _) if names.len() == 1 => ((**inner).clone(), &names[0]),
            Self::Chain(inner, names, at) if !names.is_empty() => (
                Self::Chain(inner.clone(), shorter(names), *at),
                names.last()?,
            ),
            _ => return None,
        })
    }

    /// The innermost term in parentheses that is evaluated last.
    pub(super) fn innermost(&self) -> &Self {
        match self {
            Self::Nested(pipe) => pipe
                .commands
                .last()
                .and_then(|command| command.terms.last())
                .map_or(self, Self::innermost),
            Self::Chain(term, ..) => term.innermost(),
            other => other,
        }
    }
}

impl Display for Term {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let fields = |fields: &[String]| fields.iter().map(|field| format!(".{field}")).collect();
        match self {
            Self::Dot => f.write_str("."),
            Self::Nil => f.write_str("nil"),
            Self::Bool(value) => write!(f, "{value}"),
            Self::Name(name, _) => f.write_str(name),
            Self::Field(names, _) => f.write_str(&fields(names) as &String),
            Self::Variable(name, names, _) => write!(f, "{name}{}", &fields(names) as &String),
            Self::Text(_, text, _) | Self::Number(_, text, _) => f.write_str(text),
            Self::Nested(pipe) => write!(f, "({pipe})"),
            Self::Chain(term, names, _) => write!(f, "{term}{}", &fields(names) as &String),
        }
    }
}

impl Display for Command {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let terms: Vec<String> = self.terms.iter().map(ToString::to_string).collect();
        f.write_str(&terms.join(" "))
    }
}

impl Display for Pipe {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        if !self.names.is_empty() {
            let sign = if self.assigns { "=" } else { ":=" };
            write!(f, "{} {sign} ", self.names.join(", "))?;
        }
        let commands: Vec<String> = self.commands.iter().map(ToString::to_string).collect();
        f.write_str(&commands.join(" | "))
    }
}
