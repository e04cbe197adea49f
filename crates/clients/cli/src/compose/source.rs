//! A stack file's content as JSON values.

use std::sync::Arc;

use serde_json::Value;
use skep_objects::encoding;
use skep_yaml::YamlError;

use super::limits::Budget;
use super::tags::MergeTag;
use crate::caller;
use crate::error::{CliError, io_text};
use crate::program;

/// Small files count as this many bytes, which limits how often files are opened.
const MIN_FILE_COST: usize = 16 << 10;

/// The content of a file, and its `!reset` and `!override` tags.
#[derive(Debug, Clone)]
pub(super) struct Source {
    pub(super) file: Value,
    pub(super) tags: Vec<MergeTag>,
    /// As it is written.
    pub(super) text: Arc<str>,
}

/// `-` is standard input.
pub(super) fn read(name: &str, budget: &Budget) -> Result<Source, CliError> {
    let bytes = match name {
        "-" => caller::read_stdin(),
        _ => caller::read_file(name),
    };
    let bytes =
        bytes.map_err(|error| CliError::new(format!("open {name}: {}", io_text(&error))))?;
    let source = parse(&bytes)?;
    budget.spend(bytes.len().max(MIN_FILE_COST))?;
    budget.spend_on(&source.file)?;
    Ok(source)
}

pub(super) fn parse(bytes: &[u8]) -> Result<Source, CliError> {
    let text = encoding::decode(bytes).map_err(|why| CliError::new(format!("yaml: {why}")))?;
    let document = skep_yaml::read(&text).map_err(|error| refused(&error))?;
    let file = document.value;
    let tags = document.tags.iter();
    let tags = tags
        .filter_map(|(tag, path)| MergeTag::of(tag, path))
        .collect();
    if !file.is_object() {
        let hint = match program::is_skep() && file.is_null() {
            true => ": the file is empty",
            false => "",
        };
        return Err(CliError::new(format!(
            "top-level object must be a mapping{hint}"
        )));
    }
    Ok(Source {
        file,
        tags,
        text: Arc::from(&*text),
    })
}

/// Only skep adds the hint about invisible characters.
fn refused(error: &YamlError) -> CliError {
    match error.hint.as_ref().filter(|_| program::is_skep()) {
        Some(hint) => CliError::new(format!("{error}\n({hint})")),
        None => CliError::new(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn files_of_windows_are_read() {
        let text = "\u{feff}---\r\nversion: '3.8'\r\n";
        let sixteen: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), &sixteen] {
            assert_eq!(parse(bytes).unwrap().file["version"], "3.8");
        }
        let page = b"```yaml\nversion: '3.8'\n```\n";
        assert_eq!(parse(page).unwrap().file["version"], "3.8");
        let error = parse(b"a: 1\nb: \xe9\n").unwrap_err();
        assert_eq!(error.message, "yaml: line 2: invalid UTF-8");
    }
}
