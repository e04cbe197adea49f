//! Splits a command line into words, as Docker does.

/// The state of the parser at the next character.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LexerState {
    Between,
    Word,
    Comment,
    /// Behind a backslash, outside quotes.
    Escaped,
    SingleQuotes,
    DoubleQuotes,
    /// Behind a backslash in double quotes.
    EscapedInQuotes,
}

/// Words, without their quotes. A backslash takes any meaning from the letter behind it, in double
/// quotes too, and from the end of a line.
pub(super) fn words(text: &str) -> Result<Vec<String>, &'static str> {
    let mut all = Vec::new();
    let mut word = String::new();
    let mut place = LexerState::Between;
    for letter in text.chars() {
        let is_space = matches!(letter, ' ' | '\t' | '\r' | '\n');
        place = match (place, letter) {
            (LexerState::Comment, '\n') => LexerState::Between,
            (LexerState::Comment, _) | (LexerState::Between, '#') => LexerState::Comment,
            (LexerState::Between, _) if is_space => LexerState::Between,
            (LexerState::Word, _) if is_space => {
                all.push(std::mem::take(&mut word));
                LexerState::Between
            }
            (LexerState::Between | LexerState::Word, '"') => LexerState::DoubleQuotes,
            (LexerState::Between | LexerState::Word, '\'') => LexerState::SingleQuotes,
            (LexerState::Between | LexerState::Word, '\\') => LexerState::Escaped,
            (LexerState::DoubleQuotes, '"') | (LexerState::SingleQuotes, '\'') => LexerState::Word,
            (LexerState::DoubleQuotes, '\\') => LexerState::EscapedInQuotes,
            (place, letter) => {
                word.push(letter);
                match place {
                    LexerState::SingleQuotes => place,
                    LexerState::DoubleQuotes | LexerState::EscapedInQuotes => {
                        LexerState::DoubleQuotes
                    }
                    _ => LexerState::Word,
                }
            }
        };
    }
    match place {
        LexerState::Between | LexerState::Comment => {}
        LexerState::Word => all.push(word),
        LexerState::Escaped | LexerState::EscapedInQuotes => {
            return Err("EOF found after escape character");
        }
        LexerState::SingleQuotes | LexerState::DoubleQuotes => {
            return Err("EOF found when expecting closing quote");
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::words;

    fn check(text: &str, expected: &[&str]) {
        assert_eq!(words(text).unwrap(), expected, "{text}");
    }

    #[test]
    fn quotes_and_backslashes_are_read_as_docker_reads_them() {
        check("a  'b c' \"d e\"f\tg\n", &["a", "b c", "d ef", "g"]);
        check("'' a''b", &["", "ab"]);
        check(
            "echo \"a\\nb\" 'a\\nb' a\\ b",
            &["echo", "anb", "a\\nb", "a b"],
        );
        check("a \\\n b", &["a", "\n", "b"]);
        check("a#b # c\nd", &["a#b", "d"]);
        check("", &[]);
        assert!(words("a 'b").unwrap_err().contains("closing quote"));
        assert!(words("a\\").unwrap_err().contains("escape character"));
    }
}
