//! [`Rule`]: which requests a route matches.

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

/// Patterns are regular expressions as Go has them ([`Pattern`](crate::Pattern)).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Rule {
    All(Vec<Rule>),
    Any(Vec<Rule>),
    Not(Box<Rule>),
    /// In lower case. `*.example.com` is each name one level below.
    Host(String),
    HostPattern(String),
    Path(String),
    /// Compares text: `/api` takes `/apiary`.
    PathPrefix(String),
    PathPattern(String),
    Method(String),
    Header {
        name: String,
        value: String,
    },
    HeaderPattern {
        name: String,
        pattern: String,
        /// Matches the header as the client has sent it, before hop-by-hop and forwarding headers are removed or set.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        as_sent: bool,
    },
    /// Without a value, any will do.
    Query {
        name: String,
        value: Option<String>,
    },
    QueryPattern {
        name: String,
        pattern: String,
    },
    Client(Vec<IpNet>),
}

impl Rule {
    /// The domains that it names, wildcards included.
    #[must_use]
    pub fn domains(&self) -> Vec<&str> {
        match self {
            Self::Host(name) => vec![name],
            Self::All(rules) | Self::Any(rules) => rules.iter().flat_map(Self::domains).collect(),
            _ => Vec::new(),
        }
    }

    pub fn reads_sent_headers(&self) -> bool {
        match self {
            Self::All(rules) | Self::Any(rules) => rules.iter().any(Self::reads_sent_headers),
            Self::Not(rule) => rule.reads_sent_headers(),
            Self::HeaderPattern { as_sent, .. } => *as_sent,
            _ => false,
        }
    }

    /// The domains of which a request must have one, or `None` if it may have any. Routes are indexed by them.
    #[must_use]
    pub fn hosts(&self) -> Option<Vec<&str>> {
        match self {
            Self::Host(name) if !name.starts_with("*.") => Some(vec![name]),
            Self::All(rules) => rules.iter().filter_map(Self::hosts).min_by_key(Vec::len),
            Self::Any(rules) => {
                let hosts: Option<Vec<Vec<&str>>> = rules.iter().map(Self::hosts).collect();
                hosts.map(|hosts| hosts.concat())
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(name: &str) -> Rule {
        Rule::Host(name.to_owned())
    }

    fn check(rule: Rule, hosts: Option<&[&str]>) {
        assert_eq!(rule.hosts().as_deref(), hosts, "{rule:?}");
    }

    #[test]
    fn a_rule_knows_which_names_it_needs() {
        check(host("a.example"), Some(&["a.example"]));
        check(host("*.example"), None);
        let path = Rule::PathPrefix("/api".to_owned());
        check(Rule::All(vec![path.clone(), host("a")]), Some(&["a"]));
        check(Rule::Any(vec![host("a"), host("b")]), Some(&["a", "b"]));
        check(Rule::Any(vec![host("a"), path]), None);
        check(Rule::Not(Box::new(host("a"))), None);
    }
}
