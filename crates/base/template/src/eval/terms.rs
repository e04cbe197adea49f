//! The values of terms.

use std::borrow::Cow;

use serde_json::Value;

use super::Scope;
use crate::budget::size;
use crate::tree::{Command, Term};
use crate::typed_value::{TypeHint, TypedValue};
use crate::types::Form;
use crate::values::LABELS;
use crate::{Library, TemplateFault};

impl Scope<'_> {
    pub(super) fn term(
        &mut self,
        term: &Term,
        command: &Command,
        dot: &TypedValue,
    ) -> Result<TypedValue, TemplateFault> {
        let is_strict = !matches!(self.library, Library::Formats);
        let budget = self.budget;
        let fields = |start: &TypedValue, fields: &[String]| {
            let found = fields.iter().try_fold(Cow::Borrowed(start), |held, name| {
                let held = if matches!(held.type_hint, TypeHint::Raw) {
                    held
                } else {
                    without_nested_pointers(held)
                };
                let found = held.field(name)?;
                budget.spend(size(&found.value))?;
                let is_missing =
                    found.type_hint == TypeHint::NoValue && matches!(held.form(), Form::Map(_));
                match is_missing && is_strict {
                    true => Err(format!("map has no entry for key {name:?}")),
                    false => Ok(Cow::Owned(found)),
                }
            });
            found.map(Cow::into_owned)
        };
        let found = match term {
            Term::Dot => Ok(dot.clone()),
            Term::Nil => Ok(TypedValue::nothing()),
            Term::Bool(value) => Ok(TypedValue::bool(*value)),
            Term::Text(text, ..) => Ok(TypedValue::text(text.as_str())),
            Term::Number(number, text, _) if number.is_u64() && !number.is_i64() => {
                Err(format!("{text} overflows int"))
            }
            Term::Number(number, ..) => Ok(TypedValue::new(
                Value::Number(number.clone()),
                if number.is_f64() { "float64" } else { "int" },
            )),
            Term::Field(names, _) => match names.as_slice() {
                [name] if name == "Label" && is_labelled(dot) && !self.heads => {
                    Err("wrong number of args for Label: want 1 got 0".to_owned())
                }
                names => fields(dot, names),
            },
            Term::Variable(name, names, _) => {
                let known = self.variables.iter().rev().find(|(known, _)| known == name);
                match known {
                    Some((_, value)) => fields(value, names),
                    None => Err(format!("undefined variable: {name}")),
                }
            }
            Term::Nested(pipe) => return self.pipe(pipe, dot),
            Term::Chain(inner, names, _) => {
                let value = self.term(inner, command, dot)?;
                // The error names the term that was evaluated last.
                let last = inner.innermost();
                return fields(&value, names)
                    .map_err(|why| self.term_error(Some(last), command, why));
            }
            Term::Name(name, at) => {
                let alone = Command {
                    terms: vec![term.clone()],
                    at: *at,
                };
                return self.function(name, *at, &alone, dot, None);
            }
        };
        let found = found.and_then(|found| budget.spend(size(&found.value)).map(|()| found));
        found.map_err(|why| self.term_error(Some(term), command, why))
    }
}

/// Follows nested pointers, of which [`TypedValue::field`] follows only the first.
fn without_nested_pointers(held: Cow<'_, TypedValue>) -> Cow<'_, TypedValue> {
    match held.form() {
        Form::Pointer(inner) if matches!(crate::types::form(inner), Form::Pointer(_)) => {
            Cow::Owned(held.into_owned().pointed())
        }
        _ => held,
    }
}

/// The kinds of rows that have the method `Label`.
const LABELLED: [&str; 5] = [
    "*formatter.ContainerContext",
    "*formatter.volumeContext",
    "*network.networkContext",
    "*secret.secretContext",
    "*config.configContext",
];

fn is_labelled(dot: &TypedValue) -> bool {
    matches!(&dot.type_hint, TypeHint::Row(kind) if LABELLED.contains(&kind.as_str()))
}

/// `.Label "key"` of a row.
pub(super) fn label_of(dot: &TypedValue, key: &str, heads: bool) -> Result<TypedValue, String> {
    if heads {
        return Ok(TypedValue::text(key.replace(['-', '_', '.'], " ")));
    }
    if !is_labelled(dot) {
        return Err(match &dot.type_hint {
            TypeHint::Row(kind) => format!("can't evaluate field Label in type {kind}"),
            TypeHint::Go(of) => format!("can't evaluate field Label in type {of}"),
            _ => "Label is not a method but has arguments".to_owned(),
        });
    }
    let label = dot.value[LABELS].get(key).and_then(Value::as_str);
    Ok(TypedValue::text(label.unwrap_or_default()))
}
