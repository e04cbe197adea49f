//! Evaluates a rule for a request.

use std::borrow::Cow;
use std::net::IpAddr;

use http::{HeaderMap, Method};

use crate::pattern::{Pattern, PatternError};
use crate::request_path::normalize_encoding;
use crate::table::Rule;

/// The parts of a request that rules match.
#[derive(Clone, Copy, Debug)]
pub struct RequestInfo<'a> {
    /// In lower case, without port.
    pub host: &'a str,
    pub path: &'a str,
    pub query: &'a str,
    pub method: &'a Method,
    pub headers: &'a HeaderMap,
    pub sent_headers: &'a HeaderMap,
    pub client: IpAddr,
}

/// A rule with its expressions compiled.
#[derive(Debug)]
pub enum Matcher {
    All(Vec<Matcher>),
    Any(Vec<Matcher>),
    Not(Box<Matcher>),
    /// The part from the first dot on.
    AnyBelow(String),
    HostPattern(Pattern),
    PathPattern(Pattern),
    HeaderPattern(String, Pattern),
    SentHeaderPattern(String, Pattern),
    QueryPattern(String, Pattern),
    Plain(Rule),
}

impl Matcher {
    pub fn new(rule: &Rule) -> Result<Self, PatternError> {
        let all = |rules: &[Rule]| rules.iter().map(Self::new).collect::<Result<Vec<_>, _>>();
        Ok(match rule {
            Rule::All(rules) => Self::All(all(rules)?),
            Rule::Any(rules) => Self::Any(all(rules)?),
            Rule::Not(rule) => Self::Not(Box::new(Self::new(rule)?)),
            Rule::Host(name) if name.starts_with("*.") => Self::AnyBelow(name[1..].to_owned()),
            Rule::HostPattern(pattern) => Self::HostPattern(Pattern::new(pattern)?),
            Rule::PathPattern(pattern) => Self::PathPattern(Pattern::new(pattern)?),
            Rule::HeaderPattern {
                name,
                pattern,
                as_sent,
            } => {
                let matcher = if *as_sent {
                    Self::SentHeaderPattern
                } else {
                    Self::HeaderPattern
                };
                matcher(name.to_ascii_lowercase(), Pattern::new(pattern)?)
            }
            Rule::QueryPattern { name, pattern } => {
                Self::QueryPattern(name.clone(), Pattern::new(pattern)?)
            }
            Rule::Path(path) => Self::Plain(Rule::Path(normalize_encoding(path).into())),
            Rule::PathPrefix(path) => {
                Self::Plain(Rule::PathPrefix(normalize_encoding(path).into()))
            }
            plain => Self::Plain(plain.clone()),
        })
    }

    pub fn matches(&self, request: &RequestInfo<'_>) -> bool {
        match self {
            Self::All(matchers) => matchers.iter().all(|matcher| matcher.matches(request)),
            Self::Any(matchers) => matchers.iter().any(|matcher| matcher.matches(request)),
            Self::Not(matcher) => !matcher.matches(request),
            Self::AnyBelow(parent) => {
                let below = request.host.strip_suffix(parent.as_str());
                below.is_some_and(|name| !name.is_empty() && !name.contains('.'))
            }
            Self::HostPattern(pattern) => pattern.matches(request.host),
            // An expression may be written for `/bücher` or for `/b%C3%BCcher`.
            Self::PathPattern(pattern) => {
                let decoded = || crate::request_path::decode_unreserved(request.path);
                pattern.matches(request.path)
                    || request.path.contains('%') && pattern.matches(&decoded())
            }
            Self::HeaderPattern(name, pattern) => {
                values(request.headers, name).any(|value| pattern.matches(&value))
            }
            Self::SentHeaderPattern(name, pattern) => {
                values(request.sent_headers, name).any(|value| pattern.matches(&value))
            }
            Self::QueryPattern(name, pattern) => {
                parameters(request, name).any(|value| pattern.matches(&value))
            }
            Self::Plain(rule) => matches_plain(rule, request),
        }
    }
}

fn matches_plain(rule: &Rule, request: &RequestInfo<'_>) -> bool {
    match rule {
        Rule::Host(name) => request.host == name,
        Rule::Path(path) => request.path == path,
        Rule::PathPrefix(prefix) => request.path.starts_with(prefix.as_str()),
        Rule::Method(method) => request.method.as_str().eq_ignore_ascii_case(method),
        Rule::Header { name, value } => values(request.headers, name).any(|has| has == *value),
        Rule::Query { name, value } => {
            parameters(request, name).any(|has| value.as_ref().is_none_or(|value| has == *value))
        }
        Rule::Client(ranges) => ranges.iter().any(|range| range.contains(&request.client)),
        // The others are compiled.
        Rule::All(_)
        | Rule::Any(_)
        | Rule::Not(_)
        | Rule::HostPattern(_)
        | Rule::PathPattern(_)
        | Rule::HeaderPattern { .. }
        | Rule::QueryPattern { .. } => false,
    }
}

fn values<'a>(headers: &'a HeaderMap, name: &str) -> impl Iterator<Item = Cow<'a, str>> {
    let values = headers.get_all(name).iter();
    values.map(|value| String::from_utf8_lossy(value.as_bytes()))
}

fn parameters<'a>(request: &RequestInfo<'a>, name: &str) -> impl Iterator<Item = String> {
    let name = name.to_owned();
    let pairs = request.query.split('&').filter(|pair| !pair.is_empty());
    let pairs = pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    pairs
        .filter(move |(key, _)| decode(key) == name)
        .map(|(_, value)| decode(value))
}

fn decode(text: &str) -> String {
    let spaced = text.replace('+', " ");
    percent_encoding::percent_decode_str(&spaced)
        .decode_utf8_lossy()
        .into_owned()
}
