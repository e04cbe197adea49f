//! The order in which Docker writes the keys of a map: `a2` before `a10`, and `a_b` before `ab`.

use std::cmp::Ordering;

pub(super) fn compare(one: &str, other: &str) -> Ordering {
    let same = one
        .chars()
        .zip(other.chars())
        .take_while(|(one, other)| one == other);
    let same: usize = same.map(|(letter, _)| letter.len_utf8()).sum();
    let (before, one, other) = (&one[..same], &one[same..], &other[same..]);
    let (Some(first), Some(second)) = (one.chars().next(), other.chars().next()) else {
        return one.len().cmp(&other.len());
    };
    match (first.is_alphabetic(), second.is_alphabetic()) {
        (true, true) => return first.cmp(&second),
        (false, false) => {}
        // Behind a digit, letters come first; elsewhere they come last.
        (is_letter, _) => {
            let is_first = is_letter == before.ends_with(|c: char| c.is_ascii_digit());
            return if is_first {
                Ordering::Less
            } else {
                Ordering::Greater
            };
        }
    }
    let number = before.trim_end_matches(|c: char| c.is_ascii_digit()).len();
    // Leading zeros do not count.
    let lead = before[number..].trim_start_matches('0');
    let digits = |text: &str| text.chars().take_while(char::is_ascii_digit).count();
    let value = |text: &str| format!("{lead}{}", &text[..digits(text)]);
    let (one_value, other_value) = (value(one), value(other));
    let significant = |value: &str| value.trim_start_matches('0').to_owned();
    let (a, b) = (significant(&one_value), significant(&other_value));
    let by_value = a.len().cmp(&b.len()).then_with(|| a.cmp(&b));
    by_value
        .then_with(|| digits(one).cmp(&digits(other)))
        .then_with(|| first.cmp(&second))
}

#[cfg(test)]
mod tests {
    use super::compare;

    #[test]
    fn keys_stand_as_docker_writes_them() {
        let sorted = "_JAVA A-1 A_1 A1 A1B A01 A001 A2 A10 A10_X A010 AB B X a a.b a0 a00 a1 a01 \
            ab x x- x-- x_ x1y2 x1y10 x1- x1.5 x1.10 x1_ x01y x9 x09 x10 é";
        let mut keys: Vec<&str> = sorted.split_whitespace().rev().collect();
        keys.sort_by(|one, other| compare(one, other));
        assert_eq!(keys.join(" "), sorted);
    }
}
