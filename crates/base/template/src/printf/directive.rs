//! One directive of a format, such as `%-5d`, and how it formats a value.

use serde_json::Value;

use super::MAX_WIDTH;
use crate::quote::{is_print, quoted, quoted_ascii, quoted_letter};
use crate::typed_value::{TypeHint, TypedValue};
use crate::types::Form;
use crate::values::{print, string_method};

#[derive(Default, Clone, Copy)]
pub(super) struct Directive {
    left: bool,
    pub(super) plus: bool,
    pub(super) sharp: bool,
    pub(super) space: bool,
    /// `%+v`: fields with their names.
    pub(super) has_names: bool,
    /// `%#v`: in the syntax of Go's source code.
    pub(super) is_source: bool,
    zero: bool,
    pub(super) width: Option<usize>,
    pub(super) precision: Option<usize>,
}

impl Directive {
    pub(super) fn set(&mut self, flag: char) {
        match flag {
            '-' => self.left = true,
            '+' => self.plus = true,
            '#' => self.sharp = true,
            ' ' => self.space = true,
            _ => self.zero = true,
        }
    }

    /// Sets the width. A negative one aligns to the left.
    pub(super) fn set_width(&mut self, width: i64) {
        self.left |= width < 0;
        let width = usize::try_from(width.unsigned_abs()).unwrap_or(MAX_WIDTH);
        self.width = Some(width.min(MAX_WIDTH));
    }

    /// Whether the value is padded with zeros.
    fn has_zeros(&self) -> bool {
        self.zero && !self.left
    }

    /// Formats a value.
    pub(super) fn shown(&self, held: &TypedValue, verb: char) -> String {
        let own = match verb {
            'v' => Self {
                plus: false,
                sharp: false,
                has_names: self.plus,
                is_source: self.sharp,
                ..*self
            },
            _ => *self,
        };
        own.within(held, verb, 0)
    }

    /// Formats a value that is nested at this depth.
    pub(super) fn within(&self, held: &TypedValue, verb: char, depth: usize) -> String {
        self.known(held, verb, depth)
            .unwrap_or_else(|| self.bad_verb(held, verb))
    }

    /// `%!d(string=a)`
    fn bad_verb(&self, held: &TypedValue, verb: char) -> String {
        match held.type_hint {
            TypeHint::NoValue => format!("%!{verb}(<nil>)"),
            _ => {
                let shown = self.known(held, 'v', 0).unwrap_or_else(|| print(held));
                format!("%!{verb}({}={shown})", held.type_name())
            }
        }
    }

    fn known(&self, held: &TypedValue, verb: char, depth: usize) -> Option<String> {
        if held.type_hint == TypeHint::NoValue {
            return matches!(verb, 'T' | 'v').then(|| self.padded("<nil>".to_owned()));
        }
        let name = held.type_name();
        if verb == 'T' {
            return Some(self.padded(name));
        }
        if !self.is_source && !held.value.is_null() && matches!(verb, 'v' | 's' | 'q' | 'x' | 'X') {
            let text = string_method(&held.value, name.trim_start_matches('*'));
            if let Some(text) = text {
                return self.text(&text, verb);
            }
        }
        match (&held.value, held.form()) {
            (Value::String(_), Form::Bytes) if !matches!(verb, 'v' | 'd') => {
                self.text(&String::from_utf8_lossy(&held.bytes()), verb)
            }
            (
                _,
                Form::Pointer(_) | Form::Struct(_) | Form::List(_) | Form::Map(_) | Form::Bytes,
            ) => self.composite(held, verb, depth),
            (Value::String(text), _) => self.text(text, verb),
            (Value::Bool(value), _) => {
                matches!(verb, 't' | 'v').then(|| self.padded(value.to_string()))
            }
            (Value::Number(number), _) if self.is_source && is_unsigned(&name) => {
                Some(self.padded(format!("{:#x}", number.as_u64()?)))
            }
            (Value::Number(number), _) => match number.as_i64() {
                Some(whole) if !name.starts_with("float") => self.whole(whole, verb),
                _ => self.float(number.as_f64()?, verb),
            },
            _ => self.untyped(held, verb, depth),
        }
    }

    fn text(&self, text: &str, verb: char) -> Option<String> {
        let cut = |text: &str| -> String {
            let most = self.precision.unwrap_or(usize::MAX);
            text.chars().take(most).collect()
        };
        Some(self.padded(match verb {
            'v' if self.is_source => quoted(text),
            'v' | 's' => cut(text),
            'q' if self.sharp && can_backquote(text) => format!("`{}`", cut(text)),
            'q' if self.plus => quoted_ascii(&cut(text)),
            'q' => quoted(&cut(text)),
            'x' => self.bytes(text),
            'X' => self.bytes(text).to_uppercase(),
            _ => return None,
        }))
    }

    /// Formats bytes in hexadecimal.
    fn bytes(&self, text: &str) -> String {
        let most = self.precision.unwrap_or(usize::MAX);
        let bytes = text.bytes().take(most).map(|byte| format!("{byte:02x}"));
        let bytes: Vec<String> = bytes.collect();
        let prefix = if self.sharp && !bytes.is_empty() {
            "0x"
        } else {
            ""
        };
        match self.space {
            true => format!("{prefix}{}", bytes.join(&format!(" {prefix}"))),
            false => format!("{prefix}{}", bytes.concat()),
        }
    }

    pub(super) fn letter(&self, number: i64, verb: char) -> String {
        let known = u32::try_from(number).ok().and_then(char::from_u32);
        let letter = known.unwrap_or(char::REPLACEMENT_CHARACTER);
        self.padded(match verb {
            'q' => quoted_letter(letter, self.plus),
            'U' if self.sharp && known.is_some_and(is_print) => {
                format!("U+{number:04X} '{letter}'")
            }
            'U' => format!("U+{number:04X}"),
            _ => letter.to_string(),
        })
    }

    /// Pads a text to the width.
    pub(super) fn padded(&self, text: String) -> String {
        let missing = self.missing(&text);
        match (self.left, self.zero) {
            (true, _) => text + &" ".repeat(missing),
            (false, true) => "0".repeat(missing) + &text,
            (false, false) => " ".repeat(missing) + &text,
        }
    }

    /// Pads a text to the width, always with spaces.
    pub(super) fn spaced(&self, text: String) -> String {
        let spaces = " ".repeat(self.missing(&text));
        match self.left {
            true => text + &spaces,
            false => spaces + &text,
        }
    }

    /// Pads a number to the width. Zeros go between the sign and the digits.
    pub(super) fn padded_number(&self, sign: &str, digits: &str) -> String {
        let text = format!("{sign}{digits}");
        let missing = self.missing(&text);
        match (self.left, self.has_zeros()) {
            (true, _) => text + &" ".repeat(missing),
            (false, true) => format!("{sign}{}{digits}", "0".repeat(missing)),
            (false, false) => " ".repeat(missing) + &text,
        }
    }

    fn missing(&self, text: &str) -> usize {
        let width = self.width.unwrap_or(0);
        width.saturating_sub(text.chars().count())
    }

    /// The least number of digits of an integer.
    pub(super) fn least_digits(&self, has_sign: bool) -> usize {
        match self.precision {
            Some(digits) => digits,
            None if self.has_zeros() => {
                let width = self.width.unwrap_or(0);
                width.saturating_sub(usize::from(has_sign))
            }
            None => 0,
        }
    }
}

/// Whether Go's source syntax shows numbers of this type in hexadecimal.
fn is_unsigned(name: &str) -> bool {
    name.starts_with("uint") || name == "os.FileMode"
}

fn can_backquote(text: &str) -> bool {
    let is_bad = |c: char| c == '`' || c == '\u{feff}' || (c.is_control() && c != '\t');
    !text.contains(is_bad)
}
