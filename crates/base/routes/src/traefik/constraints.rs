//! A provider's `constraints`: which services a Traefik selects, by their labels.

use std::collections::BTreeMap;

use skep_middleware::Pattern;
use skep_middleware::table::Rule;

/// An expression of `Label` and `LabelRegex`. It has the grammar of a router's rule, with labels for headers.
#[derive(Debug)]
pub(super) struct Constraint(Rule);

impl Constraint {
    pub fn parse(text: &str) -> Result<Self, String> {
        super::rule::parse_with(text, matcher).map(Self)
    }

    pub fn matches(&self, labels: &BTreeMap<String, String>) -> bool {
        matches(&self.0, labels)
    }
}

fn matcher(function: &str, values: &[String]) -> Result<Rule, String> {
    let [name, value] = values else {
        return Err(format!("{function} takes a name and a value"));
    };
    let (name, value) = (name.clone(), value.clone());
    match function {
        "Label" => Ok(Rule::Header { name, value }),
        "LabelRegex" => Ok(Rule::HeaderPattern {
            as_sent: false,
            name,
            pattern: value,
        }),
        _ => Err(format!("unknown function {function:?}")),
    }
}

fn matches(rule: &Rule, labels: &BTreeMap<String, String>) -> bool {
    let label = |name: &String| labels.get(name).map_or("", String::as_str);
    match rule {
        Rule::All(rules) => rules.iter().all(|rule| matches(rule, labels)),
        Rule::Any(rules) => rules.iter().any(|rule| matches(rule, labels)),
        Rule::Not(rule) => !matches(rule, labels),
        Rule::Header { name, value } => label(name) == value,
        // The parser has compiled it once.
        Rule::HeaderPattern { name, pattern, .. } => {
            Pattern::new(pattern).is_ok_and(|pattern| pattern.matches(label(name)))
        }
        _ => false,
    }
}
