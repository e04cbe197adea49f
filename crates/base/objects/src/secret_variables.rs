//! Environment variables whose value is `secret://NAME`.
//!
//! The manager adds an ordinary secret reference whose target is that same text. So the secret reaches the node, counts
//! as in use, and is rolled out like any other. The engine puts it into the environment instead of a file.

use crate::swarmkit::SecretReference;
use crate::swarmkit::secret_reference::Target;

pub const PREFIX: &str = "secret://";
/// Stands for a value that the reader may not see.
pub const MASK: &str = "***";

/// The kernel allows 128 KiB for a variable with its name.
const MAX_VALUE_BYTES: usize = 127 << 10;

/// The names of the variable and of the secret in `PASSWORD=secret://db`.
#[must_use]
pub fn split(entry: &str) -> Option<(&str, &str)> {
    let (variable, value) = entry.split_once('=')?;
    Some((variable, value.strip_prefix(PREFIX)?))
}

/// The name by which variables refer to this reference. `None` for one that is a file.
#[must_use]
pub fn name_of(reference: &SecretReference) -> Option<&str> {
    let Target::File(file) = reference.target.as_ref()?;
    file.name.strip_prefix(PREFIX)
}

/// A secret's content without the line end that `echo` and editors add. The error says why it cannot be a variable.
pub fn value(content: &[u8]) -> Result<&str, &'static str> {
    if content.len() > MAX_VALUE_BYTES {
        return Err("it is larger than 127 KiB");
    }
    let text = str::from_utf8(content).ok().filter(|it| !it.contains('\0'));
    let text = text.ok_or("it is not UTF-8 text")?;
    Ok(text
        .strip_suffix("\r\n")
        .or(text.strip_suffix('\n'))
        .unwrap_or(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_loses_one_line_end_and_must_be_text() {
        assert_eq!(value(b" a\nb\n\n"), Ok(" a\nb\n"));
        assert_eq!(value(b"a\r\n"), Ok("a"));
        for content in [&b"a\0b"[..], b"\xff", &vec![b'a'; MAX_VALUE_BYTES + 1]] {
            assert!(value(content).is_err());
        }
    }
}
