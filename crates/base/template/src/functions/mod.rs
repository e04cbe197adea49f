//! The functions of templates.

mod lists;
mod texts;

use serde_json::Value;

use self::lists::{index, length, slice};
use self::texts::{html, js, json_text, pad, single, title, truncate, urlquery};
use super::Library;
use super::budget::{STEP_BYTES, size};
use super::compare::{compare, equal, equals_any};
use super::printf::{MAX_WIDTH, argument, print_all, printf};
use super::tree::Term;
use super::typed_value::{TypeHint, TypedValue};
use super::values::print;

/// A function, with the types of its arguments. If `at_least` is set, the last type repeats.
pub(super) struct Function {
    name: &'static str,
    takes: &'static [&'static str],
    at_least: Option<usize>,
}

pub(super) const fn fixed(name: &'static str, takes: &'static [&'static str]) -> Function {
    Function {
        name,
        takes,
        at_least: None,
    }
}

const fn open(name: &'static str, at_least: usize) -> Function {
    Function {
        name,
        takes: &[],
        at_least: Some(at_least),
    }
}

/// The functions of Go's templates.
const GO: [Function; 19] = [
    fixed("len", &["any"]),
    fixed("ne", &["any", "any"]),
    fixed("lt", &["any", "any"]),
    fixed("le", &["any", "any"]),
    fixed("gt", &["any", "any"]),
    fixed("ge", &["any", "any"]),
    fixed("not", &["any"]),
    open("println", 0),
    open("print", 0),
    open("printf", 1),
    open("html", 0),
    open("js", 0),
    open("urlquery", 0),
    open("index", 1),
    open("slice", 1),
    open("call", 1),
    open("eq", 1),
    open("and", 1),
    open("or", 1),
];
const FORMATS: [Function; 8] = [
    fixed("json", &["any"]),
    fixed("lower", &["string"]),
    fixed("upper", &["string"]),
    fixed("title", &["string"]),
    fixed("split", &["string", "string"]),
    fixed("join", &["[]string", "string"]),
    fixed("pad", &["string", "int", "int"]),
    fixed("truncate", &["string", "int"]),
];
const SPECS: [Function; 1] = [Function {
    name: "join",
    takes: &["string"],
    at_least: Some(0),
}];
const PAYLOADS: [Function; 3] = [
    fixed("env", &["string"]),
    fixed("secret", &["string"]),
    fixed("config", &["string"]),
];

impl Library<'_> {
    /// Finds a function by its name.
    pub(super) fn find(self, name: &str) -> Option<&'static Function> {
        let (own, more): (&'static [Function], &'static [Function]) = match self {
            Self::Formats => (&FORMATS, &[]),
            Self::Specs => (&SPECS, &[]),
            Self::Payloads(_) => (&SPECS, &PAYLOADS),
        };
        let mut all = GO.iter().chain(own).chain(more);
        all.find(|function| function.name == name)
    }
}

/// Whether the function only formats values, and so does not change headings.
pub(super) fn leaves_heads(name: &str) -> bool {
    matches!(
        name,
        "json" | "split" | "join" | "title" | "lower" | "upper" | "pad" | "truncate"
    )
}

impl Function {
    pub(super) fn name(&self) -> &'static str {
        self.name
    }

    /// Checks the number of arguments. `written` of them follow the name in the template.
    pub(super) fn check_count(
        &self,
        name: &str,
        given: usize,
        written: usize,
    ) -> Result<(), String> {
        let want = self.takes.len();
        match self.at_least {
            Some(least) if given < least => Err(format!(
                "wrong number of args for {name}: want at least {least} got {written}"
            )),
            None if given != want => Err(format!(
                "wrong number of args for {name}: want {want} got {given}"
            )),
            _ => Ok(()),
        }
    }

    /// Checks the type of an argument. `term` is its text in the template, if it has one.
    pub(super) fn check(
        &self,
        number: usize,
        value: &TypedValue,
        term: Option<&Term>,
    ) -> Result<(), String> {
        let wanted = match (self.name, number) {
            ("printf", 0) => "string",
            // The last type is also that of all further arguments.
            _ => match self.at_least {
                Some(_) => self.takes.last(),
                None => self.takes.get(number),
            }
            .copied()
            .unwrap_or("any"),
        };
        let is_literal = matches!(
            term,
            Some(Term::Text(..) | Term::Number(..) | Term::Bool(_) | Term::Nil)
        );
        let own = value.type_name();
        let fits = match wanted {
            "any" => true,
            "[]string" => {
                let own = own.replace("strslice.StrSlice", "[]string");
                let is_guess = matches!(value.type_hint, TypeHint::Guess(_) | TypeHint::Raw);
                own == wanted
                    || (is_guess && value.value.is_array())
                    || (matches!(value.type_hint, TypeHint::Guess(_)) && value.value.is_null())
            }
            "int" | "time.Duration" => value.value.is_number() && (own == wanted || is_literal),
            _ => own == wanted,
        };
        if fits {
            return Ok(());
        }
        Err(match term {
            Some(Term::Nil) => format!("cannot assign nil to {wanted}"),
            Some(term) if is_literal => {
                let word = match wanted {
                    "int" | "time.Duration" => "integer",
                    wanted => wanted,
                };
                format!("expected {word}; found {term}")
            }
            _ if value.type_hint == TypeHint::NoValue => {
                format!("invalid value; expected {wanted}")
            }
            _ => format!("wrong type for value; expected {wanted}; got {own}"),
        })
    }
}

/// Estimates the size of a result before it is computed, for the functions that can multiply their arguments.
pub(super) fn growth(name: &str, args: &[TypedValue]) -> usize {
    let text = |at: usize| {
        args.get(at)
            .and_then(|held| held.value.as_str())
            .unwrap_or_default()
    };
    let (count, each) = match (name, args.first().map(|held| &held.value)) {
        ("printf", _) => {
            let has_width = text(0).contains(|c: char| c.is_ascii_digit() || c == '*');
            let printed = |held: &TypedValue| match &held.value {
                // A width applies to every item.
                items @ (Value::Array(_) | Value::Object(_)) if has_width => {
                    size(items) / STEP_BYTES * MAX_WIDTH
                }
                value => size(value) + MAX_WIDTH,
            };
            let largest = args.iter().skip(1).map(printed).max().unwrap_or(0);
            (text(0).matches('%').count(), largest)
        }
        ("join", Some(Value::Array(items))) => (items.len(), text(1).len()),
        ("join", _) => (args.len(), text(0).len()),
        ("split", _) => (text(0).matches(text(1)).count(), STEP_BYTES),
        _ => (0, 0),
    };
    count.saturating_mul(each)
}

/// Calls a function. The error says which argument is wrong.
pub(super) fn call(
    library: Library<'_>,
    name: &str,
    args: &[TypedValue],
    terms: &[Term],
) -> Result<TypedValue, String> {
    let text = |at: usize| args.get(at).map(print).unwrap_or_default();
    let number = |at: usize| {
        let number = args.get(at).and_then(|held| held.value.as_i64());
        number.unwrap_or(i64::MAX)
    };
    Ok(match name {
        "json" => TypedValue::text(json_text(&args[0].value)),
        "lower" => {
            let lower = |c: char| c.to_lowercase().next().unwrap_or(c);
            TypedValue::text(text(0).chars().map(lower).collect::<String>())
        }
        "upper" => {
            let upper = |c: char| single(c, c.to_uppercase());
            TypedValue::text(text(0).chars().map(upper).collect::<String>())
        }
        "title" => TypedValue::text(title(&text(0))),
        "split" => {
            let parts = text(0);
            let separator = text(1);
            let parts: Vec<Value> = match separator.as_str() {
                "" => parts.chars().map(|c| Value::from(c.to_string())).collect(),
                separator => parts.split(separator).map(Value::from).collect(),
            };
            TypedValue::new(parts.into(), "[]string")
        }
        "join" if !matches!(library, Library::Formats) => {
            let texts: Vec<String> = args.iter().map(print).collect();
            let Some((separator, texts)) = texts.split_first() else {
                return Err("runtime error: slice bounds out of range [1:0]".to_owned());
            };
            TypedValue::text(texts.join(separator))
        }
        "env" | "secret" | "config" => match library {
            Library::Payloads(payload) => TypedValue::text(payload.get(name, &text(0))?),
            _ => return Err(format!("function {name:?} not defined")),
        },
        "join" => {
            let items = args[0].items().unwrap_or_default();
            let items: Vec<String> = items.iter().map(|(_, item)| print(item)).collect();
            TypedValue::text(items.join(&text(1)))
        }
        "pad" => TypedValue::text(pad(text(0), number(1), number(2))?),
        "truncate" => TypedValue::text(truncate(text(0), number(1))?),
        "println" => {
            let all: Vec<String> = args.iter().map(argument).collect();
            TypedValue::text(all.join(" ") + "\n")
        }
        "print" => TypedValue::text(print_all(args)),
        "printf" => TypedValue::text(printf(&text(0), &args[1..])),
        "len" => TypedValue::number(length(&args[0])?),
        "index" => index(args)?,
        "slice" => slice(args)?,
        "html" => TypedValue::text(html(&print_all(args))),
        "js" => TypedValue::text(js(&print_all(args))),
        "urlquery" => TypedValue::text(urlquery(&print_all(args))),
        "call" if args[0].type_hint == TypeHint::NoValue => return Err("call of nil".to_owned()),
        "call" => {
            let written = terms.first().map(ToString::to_string).unwrap_or_default();
            return Err(format!(
                "non-function {written} of type {}",
                args[0].type_name()
            ));
        }
        "eq" => TypedValue::bool(equals_any(args)?),
        "ne" => TypedValue::bool(!equal(&args[0], &args[1])?),
        "lt" => TypedValue::bool(compare(&args[0], &args[1])?.is_lt()),
        "le" => TypedValue::bool(compare(&args[0], &args[1])?.is_le()),
        "gt" => TypedValue::bool(compare(&args[0], &args[1])?.is_gt()),
        "ge" => TypedValue::bool(compare(&args[0], &args[1])?.is_ge()),
        // As in Go, the result is the last value that was evaluated.
        "and" | "or" => args.last().cloned().unwrap_or_else(TypedValue::nothing),
        "not" => TypedValue::bool(!args[0].is_true()),
        other => return Err(format!("function {other:?} not defined")),
    })
}
