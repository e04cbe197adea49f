//! The help texts of flags, from `descriptions.txt`. The head of that file describes its format.

const DESCRIPTIONS: &str = include_str!("descriptions.txt");

/// The description of a flag: the command's own one, or else the general one.
pub(crate) fn of(command: &str, flag: &str) -> Option<&'static str> {
    let mut general = None;
    let mut applies = true;
    let mut is_general = true;
    for line in DESCRIPTIONS.lines().filter(|line| !line.starts_with('#')) {
        if let Some(names) = line.strip_prefix('[') {
            is_general = false;
            let mut names = names.trim_end_matches(']').split(", ");
            applies = names.any(|name| name == command);
            continue;
        }
        let Some(text) = line
            .strip_prefix(flag)
            .and_then(|rest| rest.strip_prefix(": "))
            .filter(|_| applies)
        else {
            continue;
        };
        match is_general {
            true => general = Some(text),
            false => return Some(text),
        }
    }
    general
}
