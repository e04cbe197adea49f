//! Parses router rules in the syntax of Traefik 2 and 3. A label does not state its version: several values for one
//! matcher, or `{name:`, mean version 2.

use ipnet::IpNet;
use skep_middleware::Pattern;
use skep_middleware::table::Rule;

use super::templates;

/// Deeper than any real rule.
const MAX_DEPTH: usize = 32;

/// Makes a rule of a function's name and arguments.
type Matcher = fn(&str, &[String]) -> Result<Rule, String>;

pub(super) fn parse(text: &str) -> Result<Rule, String> {
    parse_with(text, matcher)
}

/// Checks that a rule uses only the syntax of one version.
pub(super) fn check_syntax(text: &str, is_version_2: bool) -> Result<(), String> {
    let only_2: Matcher = |name, values| match version_of(name, values) {
        Some(3) => Err(format!("{name} is written for the rule syntax v3, not v2")),
        _ => matcher(name, values),
    };
    let only_3: Matcher = |name, values| match version_of(name, values) {
        Some(2) => Err(format!(
            "{name} is written for Traefik 2: set the router's ruleSyntax to v2"
        )),
        _ => matcher(name, values),
    };
    parse_with(text, if is_version_2 { only_2 } else { only_3 }).map(drop)
}

/// None: the matcher means the same in both.
fn version_of(name: &str, values: &[String]) -> Option<u8> {
    let is_template = values
        .iter()
        .any(|it| matches!(templates::path(it, true), Ok(Some(_))));
    match name.to_ascii_lowercase().as_str() {
        "hostheader" | "headers" | "headersregexp" => Some(2),
        "header" | "headerregexp" | "pathregexp" | "queryregexp" => Some(3),
        "query" => Some(if values.first()?.contains('=') { 2 } else { 3 }),
        _ if is_template || values.len() > 1 => Some(2),
        "hostregexp" if host(values.first()?).is_err() => Some(3),
        _ => None,
    }
}

pub(super) fn parse_with(text: &str, matcher: Matcher) -> Result<Rule, String> {
    let mut parser = Parser {
        matcher,
        rest: text,
        depth: 0,
    };
    let rule = parser.any()?;
    match parser.rest.trim_start() {
        "" => Ok(rule),
        rest => Err(format!("unexpected {rest:?}")),
    }
}

struct Parser<'a> {
    matcher: Matcher,
    rest: &'a str,
    depth: usize,
}

impl Parser<'_> {
    fn takes(&mut self, token: &str) -> bool {
        let rest = self.rest.trim_start();
        let after = rest.strip_prefix(token);
        self.rest = after.unwrap_or(rest);
        after.is_some()
    }

    fn any(&mut self) -> Result<Rule, String> {
        let mut rules = vec![self.all()?];
        while self.takes("||") {
            rules.push(self.all()?);
        }
        Ok(alone_or(rules, Rule::Any))
    }

    fn all(&mut self) -> Result<Rule, String> {
        let mut rules = vec![self.one()?];
        while self.takes("&&") {
            rules.push(self.one()?);
        }
        Ok(alone_or(rules, Rule::All))
    }

    fn one(&mut self) -> Result<Rule, String> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err("it is nested too deeply".to_owned());
        }
        let rule = if self.takes("!") {
            Rule::Not(Box::new(self.one()?))
        } else if self.takes("(") {
            let rule = self.any()?;
            self.expect(")")?;
            rule
        } else {
            self.matcher()?
        };
        self.depth -= 1;
        Ok(rule)
    }

    fn expect(&mut self, token: &str) -> Result<(), String> {
        match self.takes(token) {
            true => Ok(()),
            false => Err(format!("{token:?} is missing before {:?}", self.rest)),
        }
    }

    fn matcher(&mut self) -> Result<Rule, String> {
        let rest = self.rest.trim_start();
        let end = rest.find(|char: char| !char.is_ascii_alphanumeric());
        let (name, rest) = rest.split_at(end.unwrap_or(rest.len()));
        self.rest = rest;
        self.expect("(")?;
        let mut values = vec![self.value()?];
        while self.takes(",") {
            values.push(self.value()?);
        }
        self.expect(")")?;
        let rule = (self.matcher)(name, &values)?;
        check_patterns(&rule).map(|()| rule)
    }

    /// Text in back quotes as it is, in double quotes with what Go escapes.
    fn value(&mut self) -> Result<String, String> {
        if self.takes("`") {
            let (value, rest) = self
                .rest
                .split_once('`')
                .ok_or("a closing backtick is missing")?;
            self.rest = rest;
            return Ok(value.to_owned());
        }
        self.expect("\"")?;
        let mut value = String::new();
        let mut chars = self.rest.char_indices();
        while let Some((at, char)) = chars.next() {
            match char {
                '"' => {
                    self.rest = &self.rest[at + 1..];
                    return Ok(value);
                }
                '\\' => value.extend(chars.next().map(|(_, char)| char)),
                char => value.push(char),
            }
        }
        Err("a quote is missing".to_owned())
    }
}

/// The proxy skips a route whose expression it cannot compile, and another route would get its requests.
pub(super) fn check_patterns(rule: &Rule) -> Result<(), String> {
    match rule {
        Rule::All(rules) | Rule::Any(rules) => rules.iter().try_for_each(check_patterns),
        Rule::HostPattern(pattern)
        | Rule::PathPattern(pattern)
        | Rule::HeaderPattern { pattern, .. }
        | Rule::QueryPattern { pattern, .. } => {
            let compiled = Pattern::new(pattern).map(drop);
            compiled.map_err(|_| format!("invalid regular expression {pattern:?}"))
        }
        _ => Ok(()),
    }
}

/// A router's priority. `given` 0 or absent is the length of its rule; a negative one is below all others.
pub(super) fn priority(given: Option<&String>, rule: &str) -> Result<u64, String> {
    match given.map_or(Ok(0), |given| given.trim().parse::<i64>()) {
        Ok(0) => Ok(rule.len() as u64),
        Ok(given) => Ok(u64::try_from(given).unwrap_or(0)),
        Err(_) => Err("the priority is not a number".to_owned()),
    }
}

fn alone_or(mut rules: Vec<Rule>, together: fn(Vec<Rule>) -> Rule) -> Rule {
    match rules.len() {
        1 => rules.remove(0),
        _ => together(rules),
    }
}

fn matcher(name: &str, values: &[String]) -> Result<Rule, String> {
    let each = |one: &dyn Fn(&String) -> Result<Rule, String>| {
        let rules = values.iter().map(one).collect::<Result<Vec<Rule>, _>>()?;
        Ok(alone_or(rules, Rule::Any))
    };
    let pair = |what: &str| match values {
        [name, value] => Ok((name.clone(), value.clone())),
        _ => Err(format!("{what} takes a name and a value")),
    };
    match name.to_ascii_lowercase().as_str() {
        "host" | "hostheader" => each(&|value| host(value)),
        "hostregexp" => each(&|value| Ok(Rule::HostPattern(templates::host(value)?))),
        "path" | "pathprefix" if values.iter().any(|it| !it.starts_with('/')) => {
            Err(format!("the value of {name} must begin with a slash"))
        }
        "path" => {
            each(&|value| Ok(templates::path(value, true)?.unwrap_or(Rule::Path(value.clone()))))
        }
        "pathprefix" => each(&|value| {
            let plain = || Rule::PathPrefix(value.clone());
            Ok(templates::path(value, false)?.unwrap_or_else(plain))
        }),
        "pathregexp" => each(&|value| Ok(Rule::PathPattern(value.clone()))),
        "method" => each(&|value| Ok(Rule::Method(value.clone()))),
        "clientip" => each(&|value| Ok(Rule::Client(vec![range(value)?]))),
        "header" | "headers" => pair("Header").map(|(name, value)| Rule::Header { name, value }),
        "headerregexp" | "headersregexp" => {
            pair("HeaderRegexp").map(|(name, pattern)| Rule::HeaderPattern {
                name,
                pattern,
                as_sent: false,
            })
        }
        "queryregexp" => {
            pair("QueryRegexp").map(|(name, pattern)| Rule::QueryPattern { name, pattern })
        }
        "query" => query(values),
        _ => Err(format!("unknown matcher {name:?}")),
    }
}

/// ``Query(`a`, `b`)`` is one parameter with its value; ``Query(`a=b`, `c=d`)``, of version 2, are two.
fn query(values: &[String]) -> Result<Rule, String> {
    let one = |text: &str| {
        let (name, value) = match text.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (text, Some(String::new())),
        };
        let name = name.to_owned();
        Rule::Query { name, value }
    };
    match values {
        [name, value] if !name.contains('=') => Ok(Rule::Query {
            name: name.clone(),
            value: Some(value.clone()),
        }),
        values => Ok(alone_or(
            values.iter().map(|it| one(it)).collect(),
            Rule::All,
        )),
    }
}

pub(super) fn host(name: &str) -> Result<Rule, String> {
    let name = name.trim().trim_end_matches('.').to_ascii_lowercase();
    crate::domains::check_domain(&name)?;
    Ok(Rule::Host(name))
}

pub(crate) fn range(text: &str) -> Result<IpNet, String> {
    let text = text.trim();
    let address = text.parse::<std::net::IpAddr>().map(IpNet::from);
    address
        .or_else(|_| text.parse())
        .map_err(|_| format!("invalid address {text:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(name: &str) -> Rule {
        Rule::Host(name.to_owned())
    }

    fn prefix(path: &str) -> Rule {
        Rule::PathPrefix(path.to_owned())
    }

    #[test]
    fn rules_of_both_versions_are_read() {
        let pattern = |text: &str| Rule::HostPattern(text.to_owned());
        for (text, expected) in [
            ("Host(`a.b`)", host("a.b")),
            ("host(\"A.b\")", host("a.b")),
            ("Host(`a`, `b`)", Rule::Any(vec![host("a"), host("b")])),
            (
                "Host(`a`) && PathPrefix(`/x`) || Host(`b`)",
                Rule::Any(vec![Rule::All(vec![host("a"), prefix("/x")]), host("b")]),
            ),
            (
                "Host(`a`)&&!(PathPrefix(`/x`) || PathPrefix(`/y`))",
                Rule::All(vec![
                    host("a"),
                    Rule::Not(Box::new(Rule::Any(vec![prefix("/x"), prefix("/y")]))),
                ]),
            ),
            (
                "HostRegexp(`{x:[a-z]+}.example.com`)",
                pattern(r"^(?:[a-z]+)\.example\.com$"),
            ),
            ("HostRegexp(`^.+\\.example$`)", pattern("^.+\\.example$")),
            (
                "Query(`a`, `1`)",
                Rule::Query {
                    name: "a".to_owned(),
                    value: Some("1".to_owned()),
                },
            ),
        ] {
            assert_eq!(parse(text).as_ref(), Ok(&expected), "{text}");
        }
    }

    #[test]
    fn a_rule_with_a_mistake_says_where() {
        for (text, reason) in [
            ("Host(`a`) Host(`b`)", "unexpected \"Host(`b`)\""),
            ("Host('a')", "\"\\\"\" is missing before \"'a')\""),
            ("Host(`a`", "\")\" is missing before \"\""),
            ("Hots(`a`)", "unknown matcher \"Hots\""),
            ("Host(`${DOMAIN}`)", "invalid domain \"${domain}\""),
            ("", "\"(\" is missing before \"\""),
        ] {
            assert_eq!(parse(text).unwrap_err(), reason, "{text}");
        }
        assert!(parse(&"(".repeat(100_000)).is_err());
        assert!(parse(&"!".repeat(100_000)).is_err());
    }
}
