//! Options of a service's tmpfs mount. The API has them as a list of words, each with its value where
//! it has one; SwarmKit's message has one text.

/// The list as that text: JSON, as dockerd writes it since its release 27.
#[must_use]
pub fn options_to_text(options: &[Vec<String>]) -> String {
    if options.is_empty() {
        return String::new();
    }
    serde_json::Value::from_iter(options.iter().cloned()).to_string()
}

/// The list out of the text: JSON, or `noexec,size=1`, as earlier managers of skep wrote it.
#[must_use]
pub fn options_from_text(text: &str) -> Vec<Vec<String>> {
    if let Ok(options) = serde_json::from_str::<Option<Vec<Vec<String>>>>(text) {
        return options.unwrap_or_default();
    }
    let words = text.split(',').filter(|word| !word.is_empty());
    words
        .map(|word| word.splitn(2, '=').map(str::to_owned).collect())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options() -> Vec<Vec<String>> {
        vec![vec!["noexec".to_owned()], vec!["uid".into(), "7".into()]]
    }

    #[test]
    fn options_are_written_as_dockerd_writes_them() {
        assert_eq!(options_to_text(&options()), r#"[["noexec"],["uid","7"]]"#);
        assert_eq!(options_to_text(&[]), "");
    }

    #[test]
    fn options_of_dockerd_and_of_earlier_managers_are_read() {
        for text in [r#"[["noexec"],["uid","7"]]"#, "noexec,uid=7"] {
            assert_eq!(options_from_text(text), options(), "{text}");
        }
        // dockerd writes `null` for an empty list.
        for none in ["null", "[]", ""] {
            assert!(options_from_text(none).is_empty(), "{none:?}");
        }
    }
}
