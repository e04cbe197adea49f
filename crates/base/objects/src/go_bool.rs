//! Parses booleans as Go does, and with it all of Docker's options.

/// `true` and `false` in the forms that Go takes.
#[must_use]
pub fn parse(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_go_s_forms_are_taken() {
        for (text, expect) in [
            ("T", Some(true)),
            ("0", Some(false)),
            ("False", Some(false)),
            ("tRue", None),
            ("yes", None),
            ("", None),
        ] {
            assert_eq!(parse(text), expect, "{text}");
        }
    }
}
