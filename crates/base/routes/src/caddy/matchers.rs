//! Caddy's request matchers: `*`, a path, or a name that the site defines.

use skep_middleware::table::Rule;

use super::tree::{Directive, LabelError};
use crate::domains::ascii_domain;
use crate::traefik::range;

const PRIVATE_RANGES: [&str; 6] = [
    "192.168.0.0/16",
    "172.16.0.0/12",
    "10.0.0.0/8",
    "127.0.0.0/8",
    "fd00::/8",
    "::1",
];

/// The requests to which a directive applies.
#[derive(Debug, Default)]
pub(super) struct Scope {
    pub rule: Option<Rule>,
    /// If it has exactly one.
    pub path: Option<String>,
}

impl Scope {
    /// Whether Caddy moves it before an earlier directive of the same kind. This is not a total order.
    pub fn precedes(&self, other: &Self) -> bool {
        match (&self.path, &other.path) {
            (Some(own), Some(other))
                if own.trim_end_matches('*') == other.trim_end_matches('*') =>
            {
                own.len() < other.len()
            }
            (Some(own), Some(other)) => own.len() > other.len(),
            _ => self.rule.is_some() && other.rule.is_none(),
        }
    }
}

/// The matcher of a directive, and its other words.
pub(super) fn split<'a>(
    directive: &'a Directive,
    site: &Directive,
) -> Result<(Scope, &'a [String]), LabelError> {
    let Some((first, rest)) = directive
        .words
        .split_first()
        .filter(|(it, _)| *it == "*" || it.starts_with(['/', '@']))
    else {
        return Ok((Scope::default(), &directive.words));
    };
    if first == "*" {
        return Ok((Scope::default(), rest));
    }
    if first.starts_with('/') {
        let rule = Some(path(first).map_err(|error| directive.error(error))?);
        return Ok((
            Scope {
                rule,
                path: Some(first.clone()),
            },
            rest,
        ));
    }
    let named = site
        .children()
        .find(|it| it.name == *first)
        .ok_or_else(|| directive.error(format!("matcher {first} not found")))?;
    let paths = named
        .children()
        .find(|it| it.name == "path")
        .map(|it| &it.words[..])
        .or(named
            .words
            .split_first()
            .filter(|(it, _)| *it == "path")
            .map(|it| it.1));
    let path = paths.filter(|it| it.len() == 1).map(<[String]>::concat);
    Ok((
        Scope {
            rule: Some(set(named)?),
            path,
        },
        rest,
    ))
}

fn set(directive: &Directive) -> Result<Rule, LabelError> {
    let mut rules = Vec::new();
    if let Some((name, values)) = directive.words.split_first() {
        rules.push(matcher(name, values).map_err(|error| directive.error(error))?);
    }
    for child in directive.children() {
        rules.push(match child.name.as_str() {
            "not" => Rule::Not(Box::new(set(child)?)),
            // Caddy merges them, by rules that differ for each kind.
            _ if directive
                .children()
                .filter(|it| is_merged(it, child))
                .count()
                > 1 =>
            {
                return Err(child.error("a repeated matcher is not supported"));
            }
            name => {
                child.check_leaf()?;
                matcher(name, &child.words).map_err(|error| child.error(error))?
            }
        });
    }
    match rules.len() {
        0 => Err(directive.error("the matcher is empty")),
        1 => Ok(rules.remove(0)),
        _ => Ok(Rule::All(rules)),
    }
}

fn is_merged(one: &Directive, other: &Directive) -> bool {
    let field = |it: &Directive| it.words.first().map(|it| it.to_ascii_lowercase());
    one.name == other.name && (one.name != "header" || field(one) == field(other))
}

fn matcher(name: &str, values: &[String]) -> Result<Rule, String> {
    let any = |one: &dyn Fn(&str) -> Result<Rule, String>| {
        values
            .iter()
            .map(|it| one(it))
            .collect::<Result<_, _>>()
            .map(Rule::Any)
    };
    match (name, values) {
        (_, []) => Err(format!("matcher {name} has no value")),
        ("not", [name, values @ ..]) if name != "not" => {
            Ok(Rule::Not(Box::new(matcher(name, values)?)))
        }
        ("path_regexp", [pattern] | [_, pattern]) => skep_middleware::Pattern::new(pattern)
            .map(|_| Rule::PathPattern(pattern.clone()))
            .map_err(|error| error.to_string()),
        _ if values.iter().any(|it| it.contains('{')) => {
            Err("placeholders in matchers are not supported".to_owned())
        }
        ("path", _) => any(&path),
        ("method", _) => any(&|it| Ok(Rule::Method(it.to_owned()))),
        ("host", _) => any(&|it| ascii_domain(it).map(Rule::Host)),
        ("remote_ip" | "client_ip", _) => any(&|it| {
            let ranges = if it == "private_ranges" {
                &PRIVATE_RANGES[..]
            } else {
                &[it]
            };
            ranges
                .iter()
                .map(|it| range(it))
                .collect::<Result<_, _>>()
                .map(Rule::Client)
        }),
        ("header", [name, value]) if !name.starts_with('!') => Ok(Rule::HeaderPattern {
            name: name.clone(),
            pattern: with_wildcards(value),
            as_sent: true,
        }),
        ("query", [pair]) => {
            let (name, value) = pair.split_once('=').ok_or("query takes NAME=VALUE")?;
            Ok(Rule::Query {
                name: name.to_owned(),
                value: (value != "*").then(|| value.to_owned()),
            })
        }
        _ => Err(format!("unsupported matcher {name}")),
    }
}

/// Caddy ignores the case of paths. The first alternative is what users are shown.
pub(super) fn path(text: &str) -> Result<Rule, String> {
    let literal = text.trim_matches('*');
    if literal.contains(['*', '?', '[', '{', '%', '\\']) || literal.contains("//") {
        return Err(format!("unsupported path {text:?}"));
    }
    Ok(Rule::Any(vec![
        Rule::Path(literal.to_owned()),
        Rule::PathPattern(format!("(?is){}", with_wildcards(text))),
    ]))
}

/// `*` at either end matches any text.
fn with_wildcards(text: &str) -> String {
    let (begin, end) = (
        if text.starts_with('*') { "" } else { "^" },
        if text.ends_with('*') { "" } else { "$" },
    );
    format!("{begin}{}{end}", regex::escape(text.trim_matches('*')))
}
