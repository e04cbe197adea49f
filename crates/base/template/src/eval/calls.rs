//! Calls of functions and methods.

use super::Scope;
use super::terms::label_of;
use crate::budget::size;
use crate::functions::{self, Function, call};
use crate::tree::{Command, Pipe, Term};
use crate::typed_value::{TypeHint, TypedValue};
use crate::values::print;
use crate::{TemplateFault, methods};

impl Scope<'_> {
    pub(super) fn command(
        &mut self,
        command: &Command,
        dot: &TypedValue,
        last: Option<TypedValue>,
    ) -> Result<TypedValue, TemplateFault> {
        let (first, rest) = (&command.terms[0], &command.terms[1..]);
        let has_arguments = !rest.is_empty() || last.is_some();
        match first {
            Term::Name(name, at) => self.function(name, *at, command, dot, last),
            Term::Field(fields, _) if *fields == ["Label"] && has_arguments => {
                let key = match rest {
                    [key] => self.term(key, command, dot)?,
                    _ => last.unwrap_or_else(TypedValue::nothing),
                };
                let label = label_of(dot, &print(&key), self.heads);
                label.map_err(|why| self.term_error(Some(first), command, why))
            }
            Term::Field(..) | Term::Variable(..) | Term::Chain(..) if has_arguments => {
                if let Some((receiver, name)) = self.receiver(first, command, dot)? {
                    return self.method(&receiver, name, command, dot, last);
                }
                let found = self.term(first, command, dot)?;
                let name = match first {
                    Term::Field(fields, _)
                    | Term::Variable(_, fields, _)
                    | Term::Chain(_, fields, _) => fields.last().map_or("", String::as_str),
                    _ => "",
                };
                let given = rest.len() + usize::from(last.is_some());
                let is_method = matches!(dot.type_hint, TypeHint::Row(_));
                let why = match &found.type_hint {
                    _ if is_method => {
                        format!("wrong number of args for {name}: want 0 got {given}")
                    }
                    TypeHint::Raw => format!("{name} is not a method but has arguments"),
                    _ => format!("{name} has arguments but cannot be invoked as function"),
                };
                Err(self.term_error(Some(first), command, why))
            }
            _ if has_arguments => {
                let why = format!("can't give argument to non-function {first}");
                Err(self.term_error(Some(first), command, why))
            }
            Term::Nil => Err(self.term_error(Some(first), command, "nil is not a command".into())),
            _ => self.term(first, command, dot),
        }
    }

    /// The receiver and the name of a method, if the term ends with one.
    fn receiver<'t>(
        &mut self,
        term: &'t Term,
        command: &Command,
        dot: &TypedValue,
    ) -> Result<Option<(TypedValue, &'t str)>, TemplateFault> {
        let Some((before, name)) = term.split_last() else {
            return Ok(None);
        };
        // An error names the whole term.
        let held = self.term(&before, command, dot).ok();
        // The caller evaluates the term again, which doubles the work at each level of parentheses.
        self.spend(0)?;
        let is_method = |held: &TypedValue| methods::find(held, name).is_some();
        Ok(held.filter(is_method).map(|held| (held, name)))
    }

    /// Calls a method with arguments.
    fn method(
        &mut self,
        receiver: &TypedValue,
        name: &str,
        command: &Command,
        dot: &TypedValue,
        last: Option<TypedValue>,
    ) -> Result<TypedValue, TemplateFault> {
        let (first, terms) = (&command.terms[0], &command.terms[1..]);
        let given = terms.len() + usize::from(last.is_some());
        if let Some(method) = methods::find(receiver, name) {
            let counted = method.check_count(name, given, terms.len());
            counted.map_err(|why| self.term_error(Some(first), command, why))?;
            let mut args = Vec::new();
            for (number, term) in terms.iter().enumerate() {
                let value = self.term(term, command, dot)?;
                let fits = method.check(number, &value, Some(term));
                fits.map_err(|why| self.term_error(Some(term), command, why))?;
                args.push(value);
            }
            if let Some(last) = last {
                let fits = method.check(args.len(), &last, None);
                fits.map_err(|why| self.term_error(Some(first), command, why))?;
                args.push(last);
            }
            let called = methods::invoke(receiver, name, &args);
            return called.map_err(|why| self.term_error(Some(first), command, why));
        }
        Ok(TypedValue::nothing())
    }

    pub(super) fn function(
        &mut self,
        name: &str,
        at: usize,
        command: &Command,
        dot: &TypedValue,
        last: Option<TypedValue>,
    ) -> Result<TypedValue, TemplateFault> {
        let terms = if command.terms.is_empty() {
            &[][..]
        } else {
            &command.terms[1..]
        };
        let function = self.library.find(name);
        let given = terms.len() + usize::from(last.is_some());
        let counts = function.map_or(Ok(()), |function| {
            function.check_count(name, given, terms.len())
        });
        counts.map_err(|why| TemplateFault::new(format!("at <{name}>: {why}"), at))?;
        let mut args = Vec::new();
        for (number, term) in terms.iter().enumerate() {
            let value = self.term(term, command, dot)?;
            let fits = function.map_or(Ok(()), |f: &Function| f.check(number, &value, Some(term)));
            if !self.heads {
                fits.map_err(|why| self.term_error(Some(term), command, why))?;
            }
            let is_decided = matches!(name, "and" | "or") && value.is_true() == (name == "or");
            args.push(value);
            if is_decided {
                break;
            }
        }
        if let Some(last) = last.filter(|_| args.len() == terms.len()) {
            let fits = function.map_or(Ok(()), |f| f.check(args.len(), &last, None));
            if !self.heads {
                fits.map_err(|why| TemplateFault::new(format!("at <{name}>: {why}"), at))?;
            }
            args.push(last);
        }
        if self.heads && functions::leaves_heads(name) {
            let head = args.into_iter().find(|arg| arg.value.is_string());
            return Ok(head.unwrap_or_else(|| TypedValue::text("")));
        }
        let fits = self.budget.check(functions::growth(name, &args));
        let called = fits.and_then(|()| call(self.library, name, &args, terms));
        let value = called.map_err(|why| {
            let why = format!("error calling {name}: {why}");
            TemplateFault::new(format!("at <{command}>: {why}"), command.at)
        })?;
        self.spend(size(&value.value))?;
        Ok(value)
    }

    /// The error for a wrong last value of a pipeline.
    pub(super) fn wrong_pipe(&self, pipe: &Pipe, why: String) -> TemplateFault {
        let last = &pipe.commands[pipe.commands.len() - 1];
        self.term_error(last.terms.first(), last, why)
    }
}
