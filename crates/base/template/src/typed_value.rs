//! Values with their Go types, if these are known.

use serde_json::Value;

use super::methods;
use super::types::{ANY, Form, form, key_of};
use super::values::{ZeroValue, absent};

/// The known part of a value's Go type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum TypeHint {
    /// A known Go type.
    Go(&'static str),
    /// Plain JSON without a type. A missing field is an error.
    Raw,
    /// The type is guessed from the name of the field.
    Guess(String),
    /// A row of a list, with the name of its type.
    Row(String),
    /// No value, not even nil.
    NoValue,
}

/// A value with its Go type.
#[derive(Debug, Clone)]
pub(super) struct TypedValue {
    pub(super) value: Value,
    pub(super) type_hint: TypeHint,
}

impl TypedValue {
    pub(super) fn new(value: Value, of: &'static str) -> Self {
        Self {
            value,
            type_hint: TypeHint::Go(of),
        }
    }

    pub(super) fn text(text: impl Into<String>) -> Self {
        Self::new(Value::from(text.into()), "string")
    }

    pub(super) fn number(value: impl Into<Value>) -> Self {
        Self::new(value.into(), "int")
    }

    pub(super) fn bool(value: bool) -> Self {
        Self::new(value.into(), "bool")
    }

    pub(super) fn nothing() -> Self {
        Self {
            value: Value::Null,
            type_hint: TypeHint::NoValue,
        }
    }

    /// The structure of the type, if it is known.
    pub(super) fn form(&self) -> Form {
        match self.type_hint {
            TypeHint::Go(of) => form(of),
            _ => Form::Any,
        }
    }

    /// Follows all pointers. A nil pointer gives no value.
    pub(super) fn pointed(self) -> Self {
        match self.form() {
            Form::Pointer(inner) => match self.value {
                Value::Null => Self::nothing(),
                value => Self::new(value, inner).pointed(),
            },
            Form::Any if self.value.is_null() && self.type_hint == TypeHint::Raw => Self::nothing(),
            _ => self,
        }
    }

    /// The name of the type in messages.
    pub(super) fn type_name(&self) -> String {
        match &self.type_hint {
            TypeHint::Go(of) if *of != ANY => (*of).to_owned(),
            TypeHint::Row(kind) => kind.trim_start_matches('*').to_owned(),
            type_hint => match &self.value {
                Value::Null => "nil",
                Value::Bool(_) => "bool",
                Value::Number(_) if *type_hint == TypeHint::Raw => "json.Number",
                Value::Number(_) => "int",
                Value::String(_) => "string",
                Value::Array(_) => "[]interface {}",
                Value::Object(_) => "map[string]interface {}",
            }
            .to_owned(),
        }
    }

    /// Whether Go treats the value as true: it is neither zero nor empty.
    pub(super) fn is_true(&self) -> bool {
        match (&self.value, self.form()) {
            (_, Form::Struct(_)) => true,
            (value, Form::Pointer(_)) => !value.is_null(),
            (Value::Null, _) => false,
            (Value::Bool(value), _) => *value,
            (Value::Number(number), _) => number.as_f64() != Some(0.0),
            (Value::String(text), _) => !text.is_empty(),
            (Value::Array(items), _) => !items.is_empty(),
            (Value::Object(fields), _) => !fields.is_empty(),
        }
    }

    /// The items of a list or map, with their keys. `None` for other values.
    pub(super) fn items(&self) -> Option<Vec<(Self, Self)>> {
        let type_hint = match (self.form(), &self.type_hint) {
            (Form::List(item) | Form::Map(item), _) => TypeHint::Go(item),
            (Form::Bytes, _) => TypeHint::Go("uint8"),
            (Form::Any, TypeHint::Go(_)) => TypeHint::Raw,
            (Form::Any, TypeHint::Guess(_)) => TypeHint::Guess(String::new()),
            (Form::Any, TypeHint::Raw) => TypeHint::Raw,
            _ => return (self.type_hint == TypeHint::NoValue).then(Vec::new),
        };
        let held = |value: &Value| Self {
            value: value.clone(),
            type_hint: type_hint.clone(),
        };
        match (&self.value, self.form()) {
            (Value::Array(items), _) => Some(
                items
                    .iter()
                    .enumerate()
                    .map(|(at, item)| (Self::number(at), held(item)))
                    .collect(),
            ),
            (Value::Object(fields), _) => {
                let mut all: Vec<_> = fields.iter().collect();
                all.sort_by_key(|(name, _)| *name);
                let key = match self.type_hint {
                    TypeHint::Go(of) => key_of(of),
                    _ => "string",
                };
                let pairs = all.into_iter();
                Some(
                    pairs
                        .map(|(name, item)| (Self::new(name.as_str().into(), key), held(item)))
                        .collect(),
                )
            }
            (Value::Null, _) => Some(Vec::new()),
            _ => None,
        }
    }

    /// Finds a field by its name.
    pub(super) fn field(&self, name: &str) -> Result<Self, String> {
        let unknown = |of: &str| Err(format!("can't evaluate field {name} in type {of}"));
        if let Some(found) = methods::plain(self, name) {
            return found;
        }
        match self.form() {
            Form::Pointer(of) => {
                if self.value.is_null() {
                    return Err(format!("nil pointer evaluating *{of}.{name}"));
                }
                let inner = Self::new(self.value.clone(), of);
                let found = inner.field(name);
                found.or_else(|_| unknown(&format!("*{of}")))
            }
            Form::Struct(_) => match self.known_field(name) {
                Some(found) => Ok(found),
                None => unknown(&self.type_name()),
            },
            Form::Map(item) => Ok(match self.value.get(name) {
                Some(value) => Self::new(value.clone(), item),
                None => Self::nothing(),
            }),
            Form::Any => self.loose_field(name),
            Form::List(_) | Form::Bytes | Form::Text | Form::Number | Form::Bool => {
                unknown(&self.type_name())
            }
        }
    }

    /// Finds a field of a structure, or of an embedded one.
    fn known_field(&self, name: &str) -> Option<Self> {
        let Form::Struct(fields) = self.form() else {
            return None;
        };
        let direct = fields.iter().find(|field| field.name == name);
        if let Some(field) = direct {
            let own = match field.is_embedded {
                true => Some(&self.value),
                false => self.value.get(field.json),
            };
            return Some(Self::new(own.cloned().unwrap_or_default(), field.of).filled());
        }
        let embedded = fields.iter().filter(|field| field.is_embedded);
        embedded
            .map(|field| Self::new(self.value.clone(), field.of).pointed())
            .find_map(|inner| inner.known_field(name))
    }

    pub(super) fn filled(mut self) -> Self {
        if self.value.is_null() {
            self.value = match self.form() {
                Form::Text => Value::from(""),
                Form::Number => Value::from(0),
                Form::Bool => Value::from(false),
                Form::Struct(_) => Value::Object(serde_json::Map::new()),
                _ => Value::Null,
            };
        }
        self
    }

    fn loose_field(&self, name: &str) -> Result<Self, String> {
        let no_entry = || format!("map has no entry for key {name:?}");
        let Value::Object(fields) = &self.value else {
            return Err(match (&self.type_hint, &self.value) {
                (TypeHint::NoValue, _) => return Ok(Self::nothing()),
                (_, Value::Null) => {
                    format!("nil pointer evaluating interface {{}}.{name}")
                }
                (TypeHint::Guess(_), _) => {
                    format!("can't evaluate field {name} in type {}", self.type_name())
                }
                _ => format!("can't evaluate field {name} in type {ANY}"),
            });
        };
        let type_hint = match &self.type_hint {
            TypeHint::Guess(_) => TypeHint::Guess(name.to_owned()),
            TypeHint::Row(_) if fields.get(name).is_some_and(Value::is_string) => {
                TypeHint::Go("string")
            }
            TypeHint::Row(_) => TypeHint::Guess(name.to_owned()),
            _ => TypeHint::Raw,
        };
        let held = |value: Value| Self { value, type_hint };
        match (fields.get(name), &self.type_hint) {
            (Some(value), _) => Ok(held(value.clone())),
            (None, TypeHint::Row(kind)) => {
                Err(format!("can't evaluate field {name} in type {kind}"))
            }
            (None, TypeHint::Guess(_)) => match absent(name) {
                Some(zero) => Ok(held(zero_value(zero))),
                None => Err(no_entry()),
            },
            (None, TypeHint::Go(_)) => Ok(Self::nothing()),
            (None, _) => Err(no_entry()),
        }
    }
}

fn zero_value(zero: ZeroValue) -> Value {
    match zero {
        ZeroValue::Text => Value::from(""),
        ZeroValue::Number => Value::from(0),
        ZeroValue::Bool => Value::Bool(false),
        ZeroValue::List | ZeroValue::Map | ZeroValue::Pointer => Value::Null,
    }
}
