//! Which device nodes a container may use: lines for version 1, a small program for version 2.

mod program;

use oci_spec::runtime::{LinuxDeviceCgroup, LinuxDeviceType};

use super::CgroupError;
pub(super) use program::attach_v2;

/// In a user namespace the kernel takes no rules, and none are needed: device nodes cannot be created there, so a container
/// has the devices that are mounted into it.
pub(super) fn can_be_set() -> bool {
    !skep_files::in_user_namespace()
}

/// One rule with its defaults filled in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Rule {
    allow: bool,
    /// `a`, `b` or `c`.
    kind: char,
    major: Option<u32>,
    minor: Option<u32>,
    /// Bits: 1 mknod, 2 read, 4 write (the kernel's numbers).
    access: u8,
}

/// Nodes that every container has, beside the right to make (not to use) any node: type, major, minor.
const DEFAULT_NODES: [(char, Option<u32>, Option<u32>); 12] = [
    ('c', None, None),
    ('b', None, None),
    ('c', Some(1), Some(3)),
    ('c', Some(1), Some(5)),
    ('c', Some(1), Some(7)),
    ('c', Some(1), Some(8)),
    ('c', Some(1), Some(9)),
    ('c', Some(5), Some(0)),
    ('c', Some(5), Some(1)),
    ('c', Some(5), Some(2)),
    ('c', Some(10), Some(200)),
    ('c', Some(136), None),
];

/// The rules as asked, and those which the default devices need, as runc adds them too.
fn rules(list: &[LinuxDeviceCgroup]) -> Result<Vec<Rule>, CgroupError> {
    let mut rules = list.iter().map(rule).collect::<Result<Vec<_>, _>>()?;
    // A container that may use everything needs no more.
    if rules.last().is_some_and(|r| r.allow && r.kind == 'a') {
        return Ok(rules);
    }
    for (kind, major, minor) in DEFAULT_NODES {
        let access = if major.is_none() { 1 } else { 7 };
        let rule = Rule {
            allow: true,
            kind,
            major,
            minor,
            access,
        };
        if !rules.contains(&rule) {
            rules.push(rule);
        }
    }
    Ok(rules)
}

fn rule(rule: &LinuxDeviceCgroup) -> Result<Rule, CgroupError> {
    let number = |n: Option<i64>| match n {
        None | Some(-1) => Ok(None),
        Some(n) => u32::try_from(n)
            .map(Some)
            .map_err(|_| CgroupError::Invalid(format!("device number {n} is out of range"))),
    };
    let kind = match rule.typ() {
        None | Some(LinuxDeviceType::A) => 'a',
        Some(LinuxDeviceType::B) => 'b',
        Some(LinuxDeviceType::C | LinuxDeviceType::U) => 'c',
        Some(LinuxDeviceType::P) => {
            return Err(CgroupError::Invalid(
                "a FIFO is not subject to device rules".into(),
            ));
        }
    };
    let mut access = 0;
    for letter in rule
        .access()
        .as_deref()
        .filter(|a| !a.is_empty())
        .unwrap_or("rwm")
        .chars()
    {
        access |= match letter {
            'm' => 1,
            'r' => 2,
            'w' => 4,
            other => {
                return Err(CgroupError::Invalid(format!(
                    "unknown device access {other:?}"
                )));
            }
        };
    }
    Ok(Rule {
        allow: rule.allow(),
        kind,
        major: number(rule.major())?,
        minor: number(rule.minor())?,
        access,
    })
}

/// File and line for each rule, in order.
pub(super) fn v1_lines(
    list: &[LinuxDeviceCgroup],
) -> Result<Vec<(&'static str, String)>, CgroupError> {
    let text = |n: Option<u32>| n.map_or("*".into(), |n| n.to_string());
    Ok(rules(list)?
        .into_iter()
        .map(|rule| {
            let file = if rule.allow {
                "devices.allow"
            } else {
                "devices.deny"
            };
            let access: String = [(2, 'r'), (4, 'w'), (1, 'm')]
                .iter()
                .filter(|(bit, _)| rule.access & bit != 0)
                .map(|(_, c)| c)
                .collect();
            let line = match rule {
                Rule {
                    kind: 'a',
                    major: None,
                    minor: None,
                    access: 7,
                    ..
                } => "a".into(),
                _ => format!(
                    "{} {}:{} {access}",
                    rule.kind,
                    text(rule.major),
                    text(rule.minor)
                ),
            };
            (file, line)
        })
        .collect())
}

#[cfg(test)]
mod tests;
