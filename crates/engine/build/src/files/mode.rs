//! `--chmod`: octal, or letters as `chmod` has them.

use crate::BuildError;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ModeChange {
    To(u32),
    By(Vec<Action>),
}

/// One operator with its classes and rights: `u+rwX`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Action {
    /// Bits of the classes that it changes, with their set-id bits.
    class_bits: u32,
    operator: char,
    rights: String,
}

/// User, group and others: their bits, and by how many their rights are shifted.
const CLASSES: [(char, u32, u32); 3] = [('u', 0o4700, 6), ('g', 0o2070, 3), ('o', 0o007, 0)];

impl ModeChange {
    /// Reads a change; none if the text is empty.
    pub fn parse(text: &str) -> Result<Option<Self>, BuildError> {
        if text.is_empty() {
            return Ok(None);
        }
        let bad = || {
            let why = "it should be octal string and between 0 and 07777";
            BuildError::invalid(format!("invalid chmod parameter: '{text}'. {why}"))
        };
        if text.bytes().all(|byte| byte.is_ascii_digit()) {
            let mode = u32::from_str_radix(text, 8)
                .ok()
                .filter(|mode| *mode <= 0o7777);
            return mode.map(Self::To).map(Some).ok_or_else(bad);
        }
        let clauses: Option<Vec<Vec<Action>>> = text.split(',').map(actions).collect();
        let clauses = clauses.ok_or_else(bad)?;
        Ok(Some(Self::By(clauses.concat())))
    }

    /// The new mode of a file that had this one.
    pub fn apply(&self, old: u32, is_dir: bool) -> u32 {
        let actions = match self {
            Self::To(mode) => return *mode,
            Self::By(actions) => actions,
        };
        let mut mode = old & 0o7777;
        for action in actions {
            let mut bits = 0;
            for right in action.rights.chars() {
                bits |= match right {
                    'r' => 0o444,
                    'w' => 0o222,
                    'x' => 0o111,
                    'X' if is_dir || old & 0o111 != 0 => 0o111,
                    's' => 0o6000,
                    // Others alone have no such bit.
                    't' if action.class_bits != 0o007 => 0o1000,
                    class => {
                        let shift = CLASSES.iter().find(|(letter, ..)| *letter == class);
                        shift.map_or(0, |(_, _, shift)| (mode >> shift & 0o7) * 0o111)
                    }
                };
            }
            bits &= action.class_bits | 0o1000;
            mode = match action.operator {
                '+' => mode | bits,
                '-' => mode & !bits,
                _ => (mode & !action.class_bits) | bits,
            };
        }
        mode
    }
}

/// One comma-separated clause: classes, then any number of operators with permissions.
fn actions(clause: &str) -> Option<Vec<Action>> {
    let is_operator = |letter: char| "+-=".contains(letter);
    let (class, mut operators) = clause.split_at(clause.find(is_operator)?);
    let bits = |class: char| match class {
        'a' => Some(0o6777),
        class => CLASSES
            .iter()
            .find_map(|(letter, bits, _)| (*letter == class).then_some(*bits)),
    };
    let class = if class.is_empty() { "a" } else { class };
    let class_bits = class
        .chars()
        .try_fold(0, |class_bits, class| Some(class_bits | bits(class)?))?;
    let mut actions = Vec::new();
    while let Some(operator) = operators.chars().next() {
        let end = operators[1..]
            .find(is_operator)
            .map_or(operators.len(), |end| end + 1);
        let rights = operators[1..end].to_owned();
        if !rights.chars().all(|letter| "rwxXstugo".contains(letter)) {
            return None;
        }
        actions.push(Action {
            class_bits,
            operator,
            rights,
        });
        operators = &operators[end..];
    }
    Some(actions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modes_change_as_chmod_says() {
        let check = |text: &str, mode: u32, is_dir: bool, expect: u32| {
            let change = ModeChange::parse(text).unwrap().unwrap();
            let found = change.apply(mode, is_dir);
            assert_eq!(found, expect, "{text}: {found:o}");
        };
        check("0755", 0o600, false, 0o755);
        check("u=rwX,go=rX", 0o600, false, 0o644);
        check("u=rwX,go=rX", 0o600, true, 0o755);
        check("u=rwX,go=", 0o4755, false, 0o700);
        check("a=rX", 0o4755, false, 0o555);
        check("+x", 0o644, false, 0o755);
        check("go-r,u+s", 0o755, false, 0o4711);
        check("+t,g+s", 0o4755, false, 0o7755);
        check("g=u,o=g", 0o4755, false, 0o4777);
        check("u=rw+x", 0o444, false, 0o744);
        assert_eq!(ModeChange::parse("").unwrap(), None);
        for bad in ["9", "77777", "u", "z+x", "u+q", "755x"] {
            assert!(ModeChange::parse(bad).is_err(), "{bad}");
        }
    }
}
