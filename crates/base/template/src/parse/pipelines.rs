//! Pipelines, commands and terms.

use super::{ParseResult, Parser};
use crate::TemplateFault;
use crate::lex::Kind;
use crate::literal::{letter, number, unquoted};
use crate::tree::{Command, Pipe, Term};

/// How many variables may be in scope. They are searched one by one.
const MAX_VARIABLES: usize = 1000;

impl Parser<'_> {
    pub(super) fn pipe(&mut self, context: &str, end: Kind) -> ParseResult<Pipe> {
        self.deeper()?;
        self.skip_spaces();
        let mut pipe = Pipe {
            at: self.peek().at,
            ..Pipe::default()
        };
        self.declarations(&mut pipe, context)?;
        loop {
            self.skip_spaces();
            let kind = self.peek().kind;
            if kind == end {
                self.next();
                break;
            }
            if !begins_term(kind) {
                let token = self.next();
                return Err(self.unexpected(&token, context));
            }
            pipe.commands.push(self.command()?);
        }
        if pipe.commands.is_empty() {
            return Err(self.wrong(format!("missing value for {context}")));
        }
        let is_literal = |command: &Command| {
            matches!(
                command.terms[0],
                Term::Bool(_) | Term::Dot | Term::Nil | Term::Number(..) | Term::Text(..)
            )
        };
        if let Some(at) = pipe.commands[1..].iter().position(is_literal) {
            let stage = at + 2;
            return Err(self.wrong(format!("non executable command in pipeline stage {stage}")));
        }
        self.depth -= 1;
        Ok(pipe)
    }

    /// Reads the variables before a pipeline: `$a :=`, `$a =` or `$a, $b :=`.
    fn declarations(&mut self, pipe: &mut Pipe, context: &str) -> ParseResult<()> {
        while self.peek().kind == Kind::Variable {
            let begin = self.at;
            let name = self.next().text;
            self.skip_spaces();
            let next = self.peek().clone();
            let is_comma = next.kind == Kind::Sign && next.text == ",";
            if !is_comma && !matches!(next.kind, Kind::Assign | Kind::Declare) {
                self.at = begin;
                return Ok(());
            }
            self.next();
            pipe.assigns = next.kind == Kind::Assign;
            pipe.names.push(name.clone());
            if !pipe.assigns || !self.variables.contains(&name) {
                self.variables.push(name);
            }
            if self.variables.len() > MAX_VARIABLES {
                return Err(self.wrong(format!("more than {MAX_VARIABLES} variables")));
            }
            if !is_comma {
                return Ok(());
            }
            self.skip_spaces();
            if context != "range" || pipe.names.len() > 1 {
                return Err(self.wrong(format!("too many declarations in {context}")));
            }
            if self.peek().kind != Kind::Variable {
                return Err(self.wrong("range can only initialize variables"));
            }
        }
        Ok(())
    }

    fn command(&mut self) -> ParseResult<Command> {
        let mut terms = Vec::new();
        let mut at = None;
        loop {
            self.skip_spaces();
            let begin = self.peek().at;
            if let Some(term) = self.operand()? {
                at.get_or_insert(begin);
                terms.push(term);
            }
            let token = self.peek().clone();
            match token.kind {
                Kind::Space => {}
                Kind::Close | Kind::RightParen => break,
                Kind::Pipe => {
                    self.next();
                    break;
                }
                _ => {
                    self.next();
                    return Err(self.unexpected(&token, "operand"));
                }
            }
        }
        let at = at.ok_or_else(|| self.wrong("empty command"))?;
        Ok(Command { terms, at })
    }

    /// Reads a term with the fields after it.
    fn operand(&mut self) -> ParseResult<Option<Term>> {
        let Some(term) = self.term()? else {
            return Ok(None);
        };
        let at = self.peek().at;
        let mut fields = Vec::new();
        while self.peek().kind == Kind::Field {
            fields.push(self.next().text[1..].to_owned());
        }
        if fields.is_empty() {
            return Ok(Some(term));
        }
        Ok(Some(match term {
            Term::Field(mut first, _) => {
                first.append(&mut fields);
                Term::Field(first, at)
            }
            Term::Variable(name, ..) => Term::Variable(name, fields, at),
            Term::Bool(_) | Term::Text(..) | Term::Number(..) | Term::Nil | Term::Dot => {
                return Err(self.wrong(format!("unexpected . after term {:?}", term.to_string())));
            }
            other => Term::Chain(Box::new(other), fields, at),
        }))
    }

    fn term(&mut self) -> ParseResult<Option<Term>> {
        self.skip_spaces();
        if !begins_term(self.peek().kind) {
            return Ok(None);
        }
        let token = self.next();
        Ok(Some(match token.kind {
            Kind::Name if self.library.find(&token.text).is_none() => {
                let text = format!("function {:?} not defined", token.text);
                return Err(TemplateFault::new(text, token.at));
            }
            Kind::Name => Term::Name(token.text, token.at),
            Kind::Dot => Term::Dot,
            Kind::Nil => Term::Nil,
            Kind::Variable if !self.variables.contains(&token.text) => {
                let text = format!("undefined variable {:?}", token.text);
                return Err(TemplateFault::new(text, token.at));
            }
            Kind::Variable => Term::Variable(token.text, Vec::new(), token.at),
            Kind::Field => Term::Field(vec![token.text[1..].to_owned()], token.at),
            Kind::Bool => Term::Bool(token.text == "true"),
            Kind::LeftParen => Term::Nested(self.pipe("parenthesized pipeline", Kind::RightParen)?),
            Kind::Quoted => Term::Text(unquoted(&token)?, token.text, token.at),
            Kind::Letter => Term::Number(letter(&token)?.into(), token.text, token.at),
            _ => {
                let number =
                    number(&token.text).map_err(|why| TemplateFault::new(why, token.at))?;
                Term::Number(number, token.text, token.at)
            }
        }))
    }
}

fn begins_term(kind: Kind) -> bool {
    matches!(
        kind,
        Kind::Bool
            | Kind::Letter
            | Kind::Dot
            | Kind::Field
            | Kind::Name
            | Kind::Number
            | Kind::Nil
            | Kind::Quoted
            | Kind::Variable
            | Kind::LeftParen
    )
}
