//! Variables as instructions set them: `ENV A=b "C D"=e`, or the old `ENV A b`.

/// A name and its value, as they were written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Variable {
    pub name: String,
    pub value: String,
}

/// Sets one of the variables `NAME=value`, which keeps its place when its value changes.
pub fn set_variable(all: &mut Vec<String>, name: &str, value: &str) {
    let begin = format!("{name}=");
    let new = format!("{begin}{value}");
    let mut old = all.iter_mut();
    match old.find(|old| old.as_str() == name || old.starts_with(&begin)) {
        Some(old) => *old = new,
        None => all.push(new),
    }
}

/// Reads the arguments of `ENV` or `LABEL`.
pub(crate) fn parse_variables(
    instruction: &str,
    text: &str,
    escape: char,
) -> Result<Vec<Variable>, String> {
    let variable = |(name, value): (&str, &str)| match name.is_empty() {
        true => Err(format!("{instruction} names can not be blank")),
        false => Ok(Variable {
            name: name.to_owned(),
            value: value.to_owned(),
        }),
    };
    let words = words(text, escape);
    if !words.first().is_some_and(|first| first.contains('=')) {
        let pair = text.split_once(char::is_whitespace);
        let (name, value) = pair.ok_or_else(|| format!("{instruction} must have two arguments"))?;
        return Ok(vec![variable((name, value.trim()))?]);
    }
    let pair = |word: &String| match word.split_once('=') {
        Some(pair) => variable(pair),
        None => Err(format!(
            "Syntax error - can't find = in {word:?}. Must be of the form: name=value"
        )),
    };
    words.iter().map(pair).collect()
}

/// Splits a line at its spaces, minding quotes and escapes, which stay in the words.
pub(crate) fn words(text: &str, escape: char) -> Vec<String> {
    let (mut words, mut word) = (Vec::new(), String::new());
    let mut quote = None;
    let mut letters = text.chars();
    while let Some(letter) = letters.next() {
        if letter.is_whitespace() && quote.is_none() {
            words.push(std::mem::take(&mut word));
            continue;
        }
        word.push(letter);
        match (letter, quote) {
            (letter, None | Some('"')) if letter == escape => word.extend(letters.next()),
            ('"' | '\'', None) => quote = Some(letter),
            (letter, Some(open)) if letter == open => quote = None,
            _ => {}
        }
    }
    words.push(word);
    words.retain(|word| !word.is_empty());
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_keep_their_quotes() {
        assert_eq!(
            words(r#" a=b "c d"=e  f=\ g 'h i' "#, '\\'),
            ["a=b", r#""c d"=e"#, r"f=\ g", "'h i'"]
        );
    }

    #[test]
    fn what_has_no_value_is_refused() {
        let why = |text| parse_variables("ENV", text, '\\').unwrap_err();
        assert_eq!(why("A"), "ENV must have two arguments");
        assert_eq!(why("=a"), "ENV names can not be blank");
        assert!(why("A=b c").starts_with("Syntax error - can't find = in \"c\"."));
    }
}
