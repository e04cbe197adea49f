//! `print` and `printf` as Go's fmt has them.

use super::typed_value::{TypeHint, TypedValue};
use super::values::print;
use directive::Directive;

mod composite;
mod directive;
mod numbers;

pub use numbers::shortest;

/// Formats the argument of a function. A missing value is nil.
pub(super) fn argument(held: &TypedValue) -> String {
    match held.type_hint {
        TypeHint::NoValue => "<nil>".to_owned(),
        _ => print(held),
    }
}

/// A value of a known type, as `%v` has it.
pub(super) fn plain(held: &TypedValue) -> String {
    Directive::default().shown(held, 'v')
}

/// Joins all values as Go's `Sprint` does: with spaces only between values that are not texts.
pub(super) fn print_all(args: &[TypedValue]) -> String {
    let mut text = String::new();
    let is_text = |held: &TypedValue| held.value.is_string();
    for (at, held) in args.iter().enumerate() {
        if at > 0 && !is_text(held) && !is_text(&args[at - 1]) {
            text.push(' ');
        }
        text.push_str(&argument(held));
    }
    text
}

/// The largest width.
pub(super) const MAX_WIDTH: usize = 4096;

/// A format with its arguments.
pub(super) fn printf(format: &str, args: &[TypedValue]) -> String {
    let mut reader = Reader {
        rest: format,
        args,
        next: 0,
        is_good: true,
        reordered: false,
        out: String::new(),
    };
    while let Some(at) = reader.rest.find('%') {
        reader.out.push_str(&reader.rest[..at]);
        reader.rest = &reader.rest[at + 1..];
        reader.directive();
    }
    reader.out.push_str(reader.rest);
    let extra: Vec<String> = args[reader.next.min(args.len())..]
        .iter()
        .map(|held| match held.type_hint {
            TypeHint::NoValue => "<nil>".to_owned(),
            _ => format!("{}={}", held.type_name(), print(held)),
        })
        .collect();
    if !extra.is_empty() && !reader.reordered {
        reader
            .out
            .push_str(&format!("%!(EXTRA {})", extra.join(", ")));
    }
    reader.out
}

struct Reader<'a> {
    rest: &'a str,
    args: &'a [TypedValue],
    next: usize,
    /// Whether the index in this directive is valid.
    is_good: bool,
    /// Whether a directive had an index.
    reordered: bool,
    out: String,
}

impl Reader<'_> {
    /// Formats the directive after a `%`.
    fn directive(&mut self) {
        self.is_good = true;
        let mut directive = Directive::default();
        while let Some(flag) = self.take(|c| matches!(c, '-' | '+' | '#' | ' ' | '0')) {
            directive.set(flag);
        }
        let mut named = self.named();
        if self.take(|c| c == '*').is_some() {
            match self.number_argument() {
                Some(width) => directive.set_width(width),
                None => self.out.push_str("%!(BADWIDTH)"),
            }
            named = false;
        } else if let Some(width) = self.digits() {
            directive.width = Some(width);
            // A width after the index of an argument is an error.
            self.is_good &= !named;
        }
        if self.take(|c| c == '.').is_some() {
            self.is_good &= !named;
            named = self.named();
            if self.take(|c| c == '*').is_some() {
                let number = self.number_argument();
                directive.precision = number.and_then(|number| usize::try_from(number).ok());
                if directive.precision.is_none() {
                    self.out.push_str("%!(BADPREC)");
                }
                named = false;
            } else {
                directive.precision = Some(self.digits().unwrap_or(0));
            }
        }
        if !named {
            self.named();
        }
        let Some(verb) = self.take(|_| true) else {
            self.out.push_str("%!(NOVERB)");
            return;
        };
        let text = match (verb, self.args.get(self.next)) {
            ('%', _) => "%".to_owned(),
            _ if !self.is_good => format!("%!{verb}(BADINDEX)"),
            (_, None) => format!("%!{verb}(MISSING)"),
            (_, Some(held)) => {
                self.next += 1;
                directive.shown(held, verb)
            }
        };
        self.out.push_str(&text);
    }

    fn take(&mut self, is_wanted: impl Fn(char) -> bool) -> Option<char> {
        let next = self.rest.chars().next().filter(|c| is_wanted(*c))?;
        self.rest = &self.rest[next.len_utf8()..];
        Some(next)
    }

    fn digits(&mut self) -> Option<usize> {
        let end = self.rest.find(|c: char| !c.is_ascii_digit());
        let (digits, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        self.rest = rest;
        (!digits.is_empty()).then(|| digits.parse().unwrap_or(MAX_WIDTH).min(MAX_WIDTH))
    }

    /// Reads the index of an argument, such as `[2]`. Returns whether there is one.
    fn named(&mut self) -> bool {
        let Some(inner) = self.rest.strip_prefix('[') else {
            return false;
        };
        self.reordered = true;
        let Some((number, rest)) = inner.split_once(']') else {
            self.is_good = false;
            self.rest = inner;
            return false;
        };
        self.rest = rest;
        let place = number.parse::<usize>().ok();
        let place = place.and_then(|number| number.checked_sub(1));
        match place {
            Some(place) if place < self.args.len() => self.next = place,
            _ => self.is_good = false,
        }
        place.is_some()
    }

    /// The next argument, for a width or a precision.
    fn number_argument(&mut self) -> Option<i64> {
        let held = self.args.get(self.next)?;
        self.next += 1;
        let most = i64::try_from(MAX_WIDTH).unwrap_or(i64::MAX);
        held.value.as_i64().filter(|size| size.abs() <= most)
    }
}
