//! Host and path templates of Traefik 2, with placeholders: `{name}`, `{name:[a-z]+}`.

use skep_middleware::table::Rule;

/// A regular expression for whole domains. One of version 3 has no placeholders, and is returned unchanged.
pub(super) fn host(text: &str) -> Result<String, String> {
    let translated = translate(text, "[^.]+")?;
    Ok(translated.map_or_else(|| text.to_owned(), |it| format!("^{it}$")))
}

/// None: a path as it is.
pub(super) fn path(text: &str, is_whole: bool) -> Result<Option<Rule>, String> {
    let end = if is_whole { "$" } else { "" };
    let translated = translate(text, "[^/]+")?;
    Ok(translated.map(|it| Rule::PathPattern(format!("^{it}{end}"))))
}

/// `{name}` or `{name:…}`; a brace of an expression (`a{2,3}`) begins with a number.
fn translate(text: &str, any: &str) -> Result<Option<String>, String> {
    let mut out = String::new();
    let mut rest = text;
    let mut is_template = false;
    while let Some(begin) = rest.find('{') {
        let end = closing(&rest[begin..]).ok_or_else(|| format!("unclosed brace in {text:?}"))?;
        let placeholder = &rest[begin + 1..begin + end];
        let (name, pattern) = placeholder.split_once(':').unwrap_or((placeholder, any));
        let is_name = name.starts_with(|char: char| char.is_ascii_alphabetic() || char == '_')
            && name
                .chars()
                .all(|char| char.is_ascii_alphanumeric() || "_-".contains(char));
        if !is_name {
            return Ok(None);
        }
        is_template = true;
        out.push_str(&regex::escape(&rest[..begin]));
        out.push_str(&format!("(?:{pattern})"));
        rest = &rest[begin + end + 1..];
    }
    out.push_str(&regex::escape(rest));
    Ok(is_template.then_some(out))
}

/// Where the first brace closes: expressions have braces of their own.
fn closing(text: &str) -> Option<usize> {
    let mut depth = 0;
    text.char_indices().find_map(|(at, char)| {
        depth += match char {
            '{' => 1,
            '}' => -1,
            _ => return None,
        };
        (depth == 0).then_some(at)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_become_regular_expressions() {
        let host = |text: &str| host(text).unwrap();
        assert_eq!(host("{x}.a.b"), r"^(?:[^.]+)\.a\.b$");
        assert_eq!(host("{x:[a-z]{2}}.a"), r"^(?:[a-z]{2})\.a$");
        assert_eq!(host("^[a-z]{2}\\.a$"), "^[a-z]{2}\\.a$");
        let expected = Rule::PathPattern("^/a/(?:[^/]+)$".to_owned());
        assert_eq!(path("/a/{id}", true), Ok(Some(expected)));
        assert_eq!(path("/a", true), Ok(None));
        assert!(path("/a/{id", true).is_err());
    }
}
