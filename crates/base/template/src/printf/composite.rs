//! Formats structures, lists and maps as Go's fmt does.

use serde_json::{Map, Value};

use super::directive::Directive;
use crate::typed_value::{TypeHint, TypedValue};
use crate::types::{Field, Form};
use crate::values::{print, print_json};

/// The address that pointers within structures print. The real one is not known.
const ADDRESS: &str = "0xc000000000";

impl Directive {
    /// Formats a structure, list or map of a known type.
    pub(super) fn composite(&self, held: &TypedValue, verb: char, depth: usize) -> Option<String> {
        // The name of the type in Go.
        let name = held.type_name().replace("[]byte", "[]uint8");
        match held.form() {
            Form::Pointer(inner) => self.pointer(&held.value, inner, verb, depth),
            Form::Struct(fields) => Some(self.structure(&held.value, &fields, &name, verb, depth)),
            _ if self.is_source && held.value.is_null() => Some(format!("{name}(nil)")),
            _ if matches!(held.value, Value::Object(_)) => {
                let items = held.items().unwrap_or_default().into_iter();
                let pairs = items.map(|(key, value)| {
                    let key = self.within(&key, verb, depth + 1);
                    format!("{key}:{}", self.within(&value, verb, depth + 1))
                });
                let brackets = if self.is_source { "{}" } else { "[]" };
                let name = if self.is_source { &name } else { "map" };
                Some(format!("{name}{}", self.joined(pairs, brackets)))
            }
            Form::Map(_) => Some("map[]".to_owned()),
            _ => {
                let items = match held.form() {
                    Form::Bytes => held.bytes().into_iter().map(byte).collect(),
                    _ => held.items().unwrap_or_default(),
                };
                let items = items
                    .iter()
                    .map(|(_, item)| self.within(item, verb, depth + 1));
                match self.is_source {
                    true => Some(format!("{name}{}", self.joined(items, "{}"))),
                    false => Some(self.joined(items, "[]")),
                }
            }
        }
    }

    fn joined(&self, parts: impl Iterator<Item = String>, brackets: &str) -> String {
        let comma = if self.is_source { ", " } else { " " };
        let parts: Vec<String> = parts.collect();
        let (open, close) = brackets.split_at(1);
        format!("{open}{}{close}", parts.join(comma))
    }

    /// Only a pointer at the outermost level is followed.
    fn pointer(
        &self,
        value: &Value,
        inner: &'static str,
        verb: char,
        depth: usize,
    ) -> Option<String> {
        if value.is_null() {
            return match (verb, self.is_source) {
                ('v', true) => Some(format!("(*{inner})(nil)")),
                ('v', false) => Some(self.padded("<nil>".to_owned())),
                _ => None,
            };
        }
        let held = TypedValue::new(value.clone(), inner);
        let is_whole = matches!(held.form(), Form::Struct(_) | Form::List(_) | Form::Map(_));
        match verb {
            _ if depth == 0 && is_whole => Some(format!("&{}", self.within(&held, verb, 1))),
            'v' if self.is_source => Some(format!("(*{inner})({ADDRESS})")),
            'v' | 'd' | 'x' | 'X' | 'p' => Some(ADDRESS.to_owned()),
            _ => None,
        }
    }

    fn structure(
        &self,
        value: &Value,
        fields: &[Field],
        name: &str,
        verb: char,
        depth: usize,
    ) -> String {
        let is_named = self.has_names || self.is_source;
        let shown = fields.iter().map(|field| {
            let own = match field.is_embedded {
                true => Some(value),
                false => value.get(field.json),
            };
            let own = TypedValue::new(own.cloned().unwrap_or_default(), field.of).filled();
            let own = self.within(&own, verb, depth + 1);
            match is_named {
                true => format!("{}:{own}", field.name),
                false => own,
            }
        });
        let all = self.joined(shown, "{}");
        match self.is_source {
            true => format!("{name}{all}"),
            false => all,
        }
    }

    /// Formats a list, a map or nil of unknown type.
    pub(super) fn untyped(&self, held: &TypedValue, verb: char, depth: usize) -> Option<String> {
        match (&held.value, verb) {
            (Value::Array(_) | Value::Object(_), 's' | 'q' | 'd' | 'x' | 'X' | 't' | 'f') => {
                let items = held.items()?.into_iter();
                let is_list = held.value.is_array();
                let shown = items.map(|(key, item)| {
                    let item = self.within(&item, verb, depth + 1);
                    match is_list {
                        true => item,
                        false => format!("{}:{item}", self.within(&key, verb, depth + 1)),
                    }
                });
                let all = self.joined(shown, "[]");
                Some(if is_list { all } else { format!("map{all}") })
            }
            (Value::Object(fields), 'v') if self.has_names => Some(self.named_fields(held, fields)),
            (value, 'v' | 's') => Some(match held.type_hint {
                TypeHint::Go(_) => print_json(value),
                _ => print(held),
            }),
            _ => None,
        }
    }

    /// Formats an object of unknown type. If its keys look like fields, it is printed as a
    /// structure.
    fn named_fields(&self, held: &TypedValue, fields: &Map<String, Value>) -> String {
        let is_structure = fields
            .keys()
            .all(|name| name.starts_with(|c: char| c.is_ascii_uppercase()));
        if !is_structure || fields.is_empty() {
            return print(held);
        }
        let shown = fields.keys().map(|name| {
            let own = held.field(name).unwrap_or_else(|_| TypedValue::nothing());
            format!("{name}:{}", self.within(&own, 'v', 1))
        });
        self.joined(shown, "{}")
    }
}

fn byte(byte: u8) -> (TypedValue, TypedValue) {
    (
        TypedValue::number(byte),
        TypedValue::new(byte.into(), "uint8"),
    )
}
