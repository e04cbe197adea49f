//! Writes fields as text: `a message field=value other="text"`. Values of secrets are left out.

use std::fmt::{Debug, Write};

use tracing::field::{Field, Visit};

use crate::observe::secrets::is_secret;

/// The placeholder for a redacted value.
const LEFT_OUT: &str = "[left out]";

/// Adds fields to a text, a space between two.
pub struct FieldWriter<'a>(pub &'a mut String);

impl FieldWriter<'_> {
    /// Writes the name of a field. False where its value is a secret.
    fn begin(&mut self, field: &Field) -> bool {
        if !self.0.is_empty() && !self.0.ends_with([' ', '{']) {
            self.0.push(' ');
        }
        if field.name() == "message" {
            return true;
        }
        self.0.push_str(field.name());
        self.0.push('=');
        let is_open = !is_secret(field.name());
        if !is_open {
            self.0.push_str(LEFT_OUT);
        }
        is_open
    }
}

impl Visit for FieldWriter<'_> {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        if self.begin(field) {
            let start = self.0.len();
            // Writing to a string does not fail.
            let _ = write!(self.0, "{value:?}");
            hide_credentials(self.0, start);
        }
    }
}

/// Takes user and password out of the addresses in `text[start..]`: `https://user:password@host`.
fn hide_credentials(text: &mut String, mut start: usize) {
    while let Some(found) = text[start..].find("://") {
        start += found + 3;
        let rest = &text[start..];
        let end = rest.find(['/', ' ', '"', '?', ',']).unwrap_or(rest.len());
        if let Some(at) = rest[..end].rfind('@') {
            text.replace_range(start..start + at, LEFT_OUT);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_kept_without_their_passwords() {
        for (given, expected) in [
            ("https://me:pw@host/a@b", "https://[left out]@host/a@b"),
            (
                r#"["http://a:b@c", "http://d"]"#,
                r#"["http://[left out]@c", "http://d"]"#,
            ),
            ("me@host ://", "me@host ://"),
        ] {
            let mut text = given.to_owned();
            hide_credentials(&mut text, 0);
            assert_eq!(text, expected);
        }
    }
}
