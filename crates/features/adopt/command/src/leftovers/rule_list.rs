//! Lists the host's iptables rules for the check, each as the command that adds it.

use std::collections::BTreeSet;
use std::process::Command;

use super::dockerd_rules::{CHAINS, is_hairpin};
use super::{
    PROGRAMS, USER, dockerds_bridges, is_passage, own_chains, removed_rules, rules, tables,
};
use crate::error::Result;

/// The chains to which an engine writes besides its own.
const SHARED_CHAINS: [&str; 6] = [
    USER,
    "FORWARD",
    "INPUT",
    "OUTPUT",
    "POSTROUTING",
    "PREROUTING",
];

pub(crate) fn all_rules() -> BTreeSet<String> {
    list(|table| rules(table).collect())
}

/// The rules of neither engine that a migration could affect: those in a chain that an engine writes to, and those that name one
/// of these bridges. Other programs, such as fail2ban, change their own chains at any time.
pub(crate) fn operators_rules(bridges: &[String]) -> Result<BTreeSet<String>> {
    let known = dockerds_bridges(bridges)?;
    Ok(list(|table| {
        let own = own_chains(table);
        let removed = removed_rules(table, &known);
        let is_engines = |rule: &Vec<&str>| {
            let is_skeps = rule
                .windows(2)
                .any(|pair| pair[0] == "--comment" && is_skeps_comment(pair[1]));
            is_skeps
                || own.contains(rule[0])
                || CHAINS.contains(&rule[0])
                || rule[..] == [USER, "-j", "RETURN"]
                || removed.contains(rule)
                || is_hairpin(rule)
                || is_passage(rule, bridges)
        };
        let is_exposed = |rule: &Vec<&str>| {
            SHARED_CHAINS.contains(&rule[0])
                || bridges.iter().any(|bridge| rule.contains(&bridge.as_str()))
        };
        rules(table)
            .filter(|rule| is_exposed(rule) && !is_engines(rule))
            .collect()
    }))
}

fn is_skeps_comment(comment: &str) -> bool {
    comment.trim_matches('"').split('-').next() == Some("skep")
}

/// `select` gets what has been saved of a table.
fn list(select: impl for<'t> Fn(&'t str) -> Vec<Vec<&'t str>>) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for program in PROGRAMS {
        // Without the program there are no rules.
        let Ok(output) = Command::new(format!("{program}-save")).output() else {
            continue;
        };
        for table in tables(&String::from_utf8_lossy(&output.stdout)) {
            let name = table.lines().next().unwrap_or_default();
            let commands = select(table)
                .into_iter()
                .map(|rule| format!("{program} -t {name} -A {}", rule.join(" ")));
            all.extend(commands);
        }
    }
    all
}
