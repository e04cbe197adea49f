//! Parses Traefik's middlewares. An unsupported one disables the routers that use it.

use std::collections::{BTreeMap, BTreeSet};

use skep_proxy::table::{Middleware, Redirect, Rule};

use super::tree::{Keys, Tree};
use super::{boolean, cors, duration_ms, headers, list, reference, rule};
use crate::builder::Builder;

/// Nesting limit for chains.
const MAX_DEPTH: usize = 16;

#[derive(Debug, Default)]
pub(super) struct Middlewares(BTreeMap<String, Defined>);

#[derive(Debug)]
struct Defined {
    keys: Keys,
    /// Two services define it differently.
    is_conflicting: bool,
}

impl Middlewares {
    pub fn add(&mut self, service_id: &str, tree: &Tree, builder: &mut Builder) {
        for (name, keys) in &tree.middlewares {
            if !self.define(name, keys) {
                let label = format!("traefik.http.middlewares.{name}");
                let text = "another service defines it differently, so it is disabled";
                builder.problem_of(service_id, &label, text);
            }
        }
    }

    /// Whether there is no other one of this name.
    pub fn define(&mut self, name: &str, keys: &Keys) -> bool {
        let keys = keys.clone();
        let is_conflicting = false;
        let defined = self.0.entry(name.to_owned());
        let defined = defined.or_insert_with(|| Defined {
            keys: keys.clone(),
            is_conflicting,
        });
        defined.is_conflicting |= defined.keys != keys;
        !defined.is_conflicting
    }

    /// Resolves a router's list of middlewares, in order.
    pub fn resolve(&self, names: &str) -> Result<Vec<Middleware>, String> {
        self.nested(names, 0)
    }

    fn nested(&self, names: &str, depth: usize) -> Result<Vec<Middleware>, String> {
        if depth > MAX_DEPTH {
            return Err("middleware chains form a cycle".to_owned());
        }
        let mut middlewares = Vec::new();
        for name in list(names) {
            let name = reference(&name);
            let Some(defined) = self.0.get(&name) else {
                return Err(format!("middleware {name:?} not found"));
            };
            if defined.is_conflicting {
                return Err(format!("middleware {name:?} has conflicting definitions"));
            }
            if let Some(chain) = defined.keys.get("chain.middlewares")
                && defined.keys.len() == 1
            {
                middlewares.extend(self.nested(chain, depth + 1)?);
                continue;
            }
            let read = read(&defined.keys);
            middlewares.extend(read.map_err(|error| format!("middleware {name:?}: {error}"))?);
        }
        Ok(middlewares)
    }
}

/// The keys of one middleware, each of which has to be supported.
pub(super) struct Options<'a> {
    keys: BTreeMap<&'a str, &'a str>,
    read: BTreeSet<String>,
}

impl<'a> Options<'a> {
    pub fn text(&mut self, key: &str) -> Option<&'a str> {
        self.read.insert(key.to_owned());
        self.keys.get(key).copied()
    }

    pub fn list(&mut self, key: &str) -> Vec<String> {
        self.text(key).map(list).unwrap_or_default()
    }

    pub fn is_true(&mut self, key: &str) -> Result<bool, String> {
        let value = self.text(key).unwrap_or("false");
        boolean(value).ok_or_else(|| format!("{key}={value} is neither true nor false"))
    }

    pub fn number(&mut self, key: &str, default: u64) -> Result<u64, String> {
        let Some(value) = self.text(key) else {
            return Ok(default);
        };
        let number = value.trim().parse();
        number.map_err(|_| format!("{key}={value} is not a number"))
    }

    pub fn duration_ms(&mut self, key: &str, default: u64) -> Result<u64, String> {
        let Some(value) = self.text(key) else {
            return Ok(default);
        };
        duration_ms(value).ok_or_else(|| format!("{key}={value} is not a duration"))
    }

    /// All keys below one: `customrequestheaders.x-team`.
    pub fn below(&mut self, key: &str) -> Vec<(String, String)> {
        let prefix = format!("{key}.");
        let found = self.keys.iter().filter_map(|(name, value)| {
            let rest = name.strip_prefix(&prefix)?;
            Some((rest.to_owned(), (*value).to_owned()))
        });
        let found: Vec<_> = found.collect();
        let read = found.iter().map(|(name, _)| format!("{prefix}{name}"));
        self.read.extend(read);
        found
    }

    /// Keys that have no effect that a client could notice.
    fn ignore(&mut self, keys: &[&str]) {
        self.read.extend(keys.iter().map(|key| (*key).to_owned()));
    }
}

fn read(keys: &Keys) -> Result<Vec<Middleware>, String> {
    let kinds = keys.keys().map(|key| key.split('.').next().unwrap_or(key));
    let kinds: BTreeSet<&str> = kinds.collect();
    let mut kinds = kinds.into_iter();
    let (Some(kind), None) = (kinds.next(), kinds.next()) else {
        return Err("it has more than one type".to_owned());
    };
    let prefix = format!("{kind}.");
    let own = keys.iter().filter_map(|(key, value)| {
        let key = key.strip_prefix(&prefix)?;
        Some((key, value.as_str()))
    });
    let mut options = Options {
        keys: own.collect(),
        read: BTreeSet::new(),
    };
    let middlewares = of_kind(kind, &mut options)?;
    let unknown = options
        .keys
        .keys()
        .find(|key| !options.read.contains(**key));
    match unknown {
        Some(unknown) => Err(format!("{kind}.{unknown} is not supported")),
        None => Ok(middlewares),
    }
}

fn of_kind(kind: &str, options: &mut Options<'_>) -> Result<Vec<Middleware>, String> {
    let text = |value: Option<&str>, key: &str| {
        let value = value.filter(|value| !value.is_empty());
        value
            .map(str::to_owned)
            .ok_or_else(|| format!("{kind}.{key} is missing"))
    };
    let middleware = match kind {
        "stripprefix" => {
            options.ignore(&["forceslash"]);
            Middleware::StripPrefix(options.list("prefixes"))
        }
        "stripprefixregex" => Middleware::StripPattern(options.list("regex")),
        "addprefix" => Middleware::AddPrefix(text(options.text("prefix"), "prefix")?),
        "replacepath" => Middleware::ReplacePath(text(options.text("path"), "path")?),
        "replacepathregex" => Middleware::ReplacePathPattern {
            pattern: text(options.text("regex"), "regex")?,
            replacement: options.text("replacement").unwrap_or_default().to_owned(),
        },
        "headers" => {
            let mut middlewares: Vec<Middleware> = cors::read(options)?.into_iter().collect();
            middlewares.extend(headers::read(options)?);
            return Ok(middlewares);
        }
        "redirectscheme" | "redirectregex" => redirect(kind, options)?,
        "basicauth" | "forwardauth" | "ipallowlist" | "ipwhitelist" => guard(kind, options)?,
        "ratelimit" | "inflightreq" | "buffering" | "retry" => limit(kind, options)?,
        "compress" => {
            options.ignore(&["encodings", "defaultencoding", "includedcontenttypes"]);
            Middleware::Compress {
                min_bytes: options.number("minresponsebodybytes", 1_024)?,
                excluded: options.list("excludedcontenttypes"),
            }
        }
        "errors" => Middleware::ErrorPages {
            codes: codes(&options.list("status"))?,
            service: format!(
                "{}@traefik",
                reference(&text(options.text("service"), "service")?)
            ),
            query: options.text("query").unwrap_or("/{status}.html").to_owned(),
        },
        // The proxy already keeps services' content types, and skips failing tasks.
        "contenttype" | "circuitbreaker" => {
            options.ignore(&[
                "autodetect",
                "expression",
                "checkperiod",
                "fallbackduration",
            ]);
            options.ignore(&["recoveryduration", "responsecode"]);
            return Ok(Vec::new());
        }
        _ => return Err(format!("{kind} is not supported")),
    };
    Ok(vec![middleware])
}

fn redirect(kind: &str, options: &mut Options<'_>) -> Result<Middleware, String> {
    let redirect = match options.is_true("permanent")? {
        true => Redirect::Moved,
        false => Redirect::Found,
    };
    if kind == "redirectregex" {
        let needed = |value: Option<&str>| {
            value
                .map(str::to_owned)
                .ok_or("regex and replacement are required")
        };
        return Ok(Middleware::RedirectRegex {
            pattern: needed(options.text("regex"))?,
            replacement: needed(options.text("replacement"))?,
            redirect,
        });
    }
    let port = options.text("port").map(str::parse);
    Ok(Middleware::RedirectScheme {
        scheme: options
            .text("scheme")
            .unwrap_or("https")
            .to_ascii_lowercase(),
        port: port.transpose().map_err(|_| "port is not a number")?,
        redirect,
    })
}

fn guard(kind: &str, options: &mut Options<'_>) -> Result<Middleware, String> {
    Ok(match kind {
        "basicauth" => {
            let users = options.list("users");
            if users.is_empty() {
                return Err("basicauth.users is missing".to_owned());
            }
            Middleware::BasicAuth {
                // Only stack files unescape `$$`.
                users: users.iter().map(|user| user.replace("$$", "$")).collect(),
                realm: options.text("realm").unwrap_or("traefik").to_owned(),
                is_removed: options.is_true("removeheader")?,
                user_header: options.text("headerfield").map(str::to_owned),
            }
        }
        "forwardauth" => {
            options.ignore(&[
                "tls.insecureskipverify",
                "maxbodysize",
                "preserverequestmethod",
            ]);
            let address = options
                .text("address")
                .ok_or("forwardauth.address is missing")?;
            Middleware::ForwardAuth {
                address: address.to_owned(),
                copied: options.list("authresponseheaders"),
                copied_pattern: options.text("authresponseheadersregex").map(str::to_owned),
                shown: options.list("authrequestheaders"),
                trusts_forwarded: options.is_true("trustforwardheader")?,
            }
        }
        _ => {
            let ranges = options.list("sourcerange");
            let ranges = ranges.iter().map(|range| rule::range(range));
            let depth = options.number("ipstrategy.depth", 0)?;
            Middleware::IpAllowList {
                ranges: ranges.collect::<Result<_, _>>()?,
                depth: usize::try_from(depth).map_err(|_| "ipstrategy.depth is too large")?,
            }
        }
    })
}

fn limit(kind: &str, options: &mut Options<'_>) -> Result<Middleware, String> {
    Ok(match kind {
        "ratelimit" => Middleware::RateLimit {
            average: options.number("average", 0)?,
            period_ms: options.duration_ms("period", 1_000)?,
            burst: options.number("burst", 1)?,
        },
        "inflightreq" => {
            let amount = options.number("amount", 0)?;
            Middleware::InFlightLimit(
                usize::try_from(amount).map_err(|_| "inflightreq.amount is too large")?,
            )
        }
        "retry" => {
            options.ignore(&["initialinterval"]);
            let attempts = options.number("attempts", 1)?;
            Middleware::Retry(u32::try_from(attempts).map_err(|_| "retry.attempts is too large")?)
        }
        _ => {
            options.ignore(&[
                "memrequestbodybytes",
                "maxresponsebodybytes",
                "memresponsebodybytes",
            ]);
            options.ignore(&["retryexpression"]);
            Middleware::BodyLimit(match options.number("maxrequestbodybytes", 0)? {
                0 => u64::MAX,
                bytes => bytes,
            })
        }
    })
}

/// `500-599`, `404`.
fn codes(items: &[String]) -> Result<Vec<(u16, u16)>, String> {
    let code = |text: &str| {
        text.parse::<u16>()
            .map_err(|_| format!("invalid status code {text:?}"))
    };
    let range = |item: &String| {
        let (from, to) = item.split_once('-').unwrap_or((item, item));
        Ok((code(from)?, code(to)?))
    };
    items.iter().map(range).collect()
}

/// The domains of a rule, for certificates.
pub(super) fn names(rule: &Rule) -> Vec<&str> {
    match rule {
        Rule::Host(name) => vec![name],
        Rule::All(rules) | Rule::Any(rules) => rules.iter().flat_map(names).collect(),
        _ => Vec::new(),
    }
}
