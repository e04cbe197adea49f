//! Arguments of instructions: JSON lists, words, a whole line.

/// The two forms in which Dockerfiles give a program or a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ArgumentForm {
    /// `["a", "b"]`, the exec form.
    Exec(Vec<String>),
    /// A line as it is, the shell form.
    Shell(String),
}

impl ArgumentForm {
    /// Parses either form. A JSON list may contain only strings.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim();
        if !text.starts_with('[') {
            return Ok(Self::Shell(text.to_owned()));
        }
        match serde_json::from_str::<Vec<serde_json::Value>>(text) {
            // A shell command may start with a bracket too.
            Err(_) => Ok(Self::Shell(text.to_owned())),
            Ok(values) => {
                let text = |value: serde_json::Value| match value {
                    serde_json::Value::String(text) => Some(text),
                    _ => None,
                };
                let texts: Option<Vec<String>> = values.into_iter().map(text).collect();
                texts.map(Self::Exec).ok_or_else(|| {
                    "when using JSON array syntax, arrays must be comprised of strings only"
                        .to_owned()
                })
            }
        }
    }

    /// The items of the list, or the words of the line.
    pub(crate) fn into_words(self) -> Vec<String> {
        match self {
            Self::Exec(list) => list,
            Self::Shell(line) => line.split_whitespace().map(str::to_owned).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brackets_are_a_list_only_if_they_are_json() {
        let list = ArgumentForm::parse(r#" ["a", "b c"] "#).unwrap();
        assert_eq!(list.into_words(), ["a", "b c"]);
        let line = ArgumentForm::parse("[ -f a ] && b").unwrap();
        assert_eq!(line, ArgumentForm::Shell("[ -f a ] && b".to_owned()));
        assert!(ArgumentForm::parse("[1]").unwrap_err().contains("strings"));
    }
}
