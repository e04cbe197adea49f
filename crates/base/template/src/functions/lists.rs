//! Functions of lists, maps and texts: `len`, `index` and `slice`.

use serde_json::Value;

use crate::typed_value::{TypeHint, TypedValue};
use crate::types::Form;
use crate::values::print;

pub(super) fn length(held: &TypedValue) -> Result<usize, String> {
    if held.type_hint == TypeHint::NoValue {
        return Err("reflect: call of reflect.Value.Type on zero Value".to_owned());
    }
    let held = held.clone().pointed();
    match (&held.value, held.form()) {
        (_, Form::Struct(_)) => {}
        _ if held.type_hint == TypeHint::Go("time.Time") => {}
        _ if matches!(held.type_hint, TypeHint::Row(_)) => {}
        (Value::String(_), Form::Bytes) => return Ok(held.bytes().len()),
        (Value::String(text), _) => return Ok(text.len()),
        (Value::Array(items), _) => return Ok(items.len()),
        (Value::Object(fields), _) => return Ok(fields.len()),
        (Value::Null, Form::List(_) | Form::Map(_)) => return Ok(0),
        (Value::Null, _) if matches!(held.type_hint, TypeHint::Guess(_)) => return Ok(0),
        (Value::Null, _) => return Err("len of nil pointer".to_owned()),
        _ => {}
    }
    Err(format!("len of type {}", held.type_name()))
}

fn checked_index(held: &TypedValue, most: usize) -> Result<usize, String> {
    if held.type_hint == TypeHint::NoValue {
        return Err("cannot index slice/array with nil".to_owned());
    }
    let Some(number) = held.value.as_i64() else {
        return Err(format!(
            "cannot index slice/array with type {}",
            held.type_name()
        ));
    };
    match usize::try_from(number) {
        Ok(place) if place <= most => Ok(place),
        _ => Err(format!("index out of range: {number}")),
    }
}

pub(super) fn index(args: &[TypedValue]) -> Result<TypedValue, String> {
    let mut held = args[0].clone();
    if held.type_hint == TypeHint::NoValue {
        return Err("index of untyped nil".to_owned());
    }
    for key in &args[1..] {
        held = held.pointed();
        let form = held.form();
        held = match (&held.value, form) {
            (Value::String(text), Form::Text | Form::Any) => {
                let byte = text.as_bytes().get(checked_index(key, text.len())?);
                let byte = byte.ok_or("reflect: string index out of range")?;
                TypedValue::new((*byte).into(), "uint8")
            }
            (Value::Object(_) | Value::Null, Form::Map(_) | Form::Any) if key.value.is_string() => {
                let found = held.field(&print(key));
                match (found, held.form()) {
                    (Ok(found), Form::Map("string")) if found.type_hint == TypeHint::NoValue => {
                        TypedValue::text("")
                    }
                    (Ok(found), _) => found,
                    (Err(_), _) if matches!(held.type_hint, TypeHint::Guess(_)) => {
                        TypedValue::text("")
                    }
                    (Err(_), _) => TypedValue::nothing(),
                }
            }
            (Value::Object(_), Form::Map(_) | Form::Any) => {
                return Err(format!(
                    "value has type {}; should be string",
                    key.type_name()
                ));
            }
            (_, Form::Struct(_) | Form::Bool | Form::Number) => {
                return Err(format!("can't index item of type {}", held.type_name()));
            }
            _ => {
                let Some(items) = held.items() else {
                    return Err(format!("can't index item of type {}", held.type_name()));
                };
                let at = checked_index(key, items.len())?;
                let found = items.into_iter().nth(at);
                found.ok_or("reflect: slice index out of range")?.1
            }
        };
    }
    Ok(held)
}

pub(super) fn slice(args: &[TypedValue]) -> Result<TypedValue, String> {
    let held = &args[0];
    let most = match &held.value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.len(),
        Value::Null if held.type_hint == TypeHint::NoValue => {
            return Err("slice of untyped nil".to_owned());
        }
        _ => return Err(format!("can't slice item of type {}", held.type_name())),
    };
    if args.len() > 4 {
        return Err(format!("too many slice indexes: {}", args.len() - 1));
    }
    if args.len() > 3 && held.value.is_string() {
        return Err("cannot 3-index slice a string".to_owned());
    }
    let from = args
        .get(1)
        .map_or(Ok(0), |held| checked_index(held, most))?;
    let to = args
        .get(2)
        .map_or(Ok(most), |held| checked_index(held, most))?;
    if from > to {
        return Err(format!("invalid slice index: {from} > {to}"));
    }
    let value = match &held.value {
        Value::String(text) => {
            let cut = text.get(from..to);
            Value::from(cut.ok_or_else(|| format!("index out of range: {to}"))?)
        }
        Value::Array(items) => Value::from(items[from..to].to_vec()),
        other => other.clone(),
    };
    Ok(TypedValue {
        value,
        type_hint: held.type_hint.clone(),
    })
}
