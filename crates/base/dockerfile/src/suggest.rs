//! Suggests corrections for misspelled words.

/// The largest edit distance that counts as a typo.
const MAX_DISTANCE: usize = 2;

/// ` (did you mean RUN?)`, or nothing.
#[must_use]
pub fn suggestion<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let far = |other: &str| distance(&word.to_lowercase(), &other.to_lowercase());
    let near = known.into_iter().map(|other| (far(other), other));
    let near = near.filter(|(far, other)| *far <= MAX_DISTANCE && *far < other.len());
    match near.min_by_key(|(far, _)| *far) {
        Some((_, other)) => format!(" (did you mean {other}?)"),
        None => String::new(),
    }
}

/// The known name that is closest to an unknown one. Case-sensitive, as BuildKit is for variables.
#[must_use]
pub fn closest<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let near = known
        .into_iter()
        .map(|other| (distance(name, other), other));
    let near = near.filter(|(far, _)| *far <= MAX_DISTANCE);
    near.min_by_key(|(far, _)| *far).map(|(_, other)| other)
}

/// The Levenshtein distance.
fn distance(word: &str, other: &str) -> usize {
    let other: Vec<char> = other.chars().collect();
    let mut row: Vec<usize> = (0..=other.len()).collect();
    // A much longer word is not a plausible match.
    for (at, letter) in word.chars().take(64).enumerate() {
        let mut before = row[0];
        row[0] = at + 1;
        for (column, theirs) in other.iter().enumerate() {
            let changed = before + usize::from(letter != *theirs);
            before = row[column + 1];
            row[column + 1] = changed.min(before + 1).min(row[column] + 1);
        }
    }
    row[other.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_near_words_are_suggested() {
        let known = ["RUN", "COPY", "USER"];
        assert_eq!(suggestion("RUNN", known), " (did you mean RUN?)");
        assert_eq!(suggestion("cpoy", known), " (did you mean COPY?)");
        assert_eq!(suggestion("BANANA", known), "");
    }
}
