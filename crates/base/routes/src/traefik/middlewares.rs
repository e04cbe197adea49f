//! Parses Traefik's middlewares. An unsupported one disables the routers that use it.

use std::collections::{BTreeMap, BTreeSet};

use skep_middleware::table::{BreakerOptions, Middleware, RateKey, Redirect};

use super::options::Options;
use super::tree::{Keys, Tree};
use super::{cors, guards, headers, list, reference, static_file};
use crate::builder::Builder;
use crate::{ServiceInfo, auth_services};

/// Nesting limit for chains.
const MAX_DEPTH: usize = 16;

#[derive(Debug)]
pub(super) struct Middlewares {
    defined: BTreeMap<String, Defined>,
    /// The configs and secrets of Traefik's service, by path.
    files: BTreeMap<String, String>,
}

#[derive(Debug)]
struct Defined {
    keys: Keys,
    /// Two services define it differently.
    is_conflicting: bool,
    /// The stacks that define it.
    stacks: BTreeSet<String>,
}

impl Middlewares {
    pub fn new(services: &[ServiceInfo], builder: &Builder) -> Self {
        let mut files = BTreeMap::new();
        for traefik in services.iter().filter(|it| static_file::is_proxy(it)) {
            let secrets = traefik
                .secrets
                .iter()
                .filter_map(|(path, name)| Some((path, builder.settings.secrets.get(name)?)));
            files.extend(
                secrets
                    .chain(&traefik.files)
                    .map(|(path, text)| (static_file::absolute(path), text.clone())),
            );
        }
        Self {
            defined: BTreeMap::new(),
            files,
        }
    }

    pub fn add(&mut self, service: &ServiceInfo, tree: &Tree, builder: &mut Builder) {
        for (name, keys) in &tree.middlewares {
            if !self.define(name, keys) {
                let label = format!("traefik.http.middlewares.{name}");
                let text = "another service defines it differently, so it is disabled";
                builder.problem(service, &label, text);
            }
            self.defined
                .entry(name.clone())
                .and_modify(|it| _ = it.stacks.insert(service.stack().to_owned()));
        }
    }

    /// Whether there is no other one of this name.
    pub fn define(&mut self, name: &str, keys: &Keys) -> bool {
        let keys = keys.clone();
        let is_conflicting = false;
        let defined = self.defined.entry(name.to_owned());
        let defined = defined.or_insert_with(|| Defined {
            keys: keys.clone(),
            is_conflicting,
            stacks: BTreeSet::new(),
        });
        defined.is_conflicting |= defined.keys != keys;
        !defined.is_conflicting
    }

    /// Resolves a router's list of middlewares, in order.
    pub fn resolve(
        &self,
        names: &str,
        stack: &str,
        builder: &mut Builder,
    ) -> Result<Vec<Middleware>, String> {
        self.nested(names, 0, stack, builder)
    }

    fn nested(
        &self,
        names: &str,
        depth: usize,
        stack: &str,
        builder: &mut Builder,
    ) -> Result<Vec<Middleware>, String> {
        if depth > MAX_DEPTH {
            return Err("middleware chains form a cycle".to_owned());
        }
        let mut middlewares = Vec::new();
        for name in list(names) {
            let name = reference(&name);
            let Some(defined) = self.defined.get(&name) else {
                return Err(format!("middleware {name:?} not found"));
            };
            if defined.is_conflicting {
                return Err(format!("middleware {name:?} has conflicting definitions"));
            }
            if let Some(chain) = defined.keys.get("chain.middlewares")
                && defined.keys.len() == 1
            {
                middlewares.extend(self.nested(chain, depth + 1, stack, builder)?);
                continue;
            }
            let stack = defined
                .stacks
                .get(stack)
                .or(defined.stacks.first())
                .map_or(stack, String::as_str);
            let read = read(&defined.keys, &self.files).and_then(|mut read| {
                for middleware in &mut read {
                    skep_middleware::check_middleware(middleware)?;
                    auth_services::link(middleware, stack, builder)?;
                }
                Ok(read)
            });
            middlewares.extend(read.map_err(|error| format!("middleware {name:?}: {error}"))?);
        }
        Ok(middlewares)
    }
}

fn read(keys: &Keys, files: &BTreeMap<String, String>) -> Result<Vec<Middleware>, String> {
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
        files,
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
        "basicauth" => guards::basic_auth(options)?,
        "forwardauth" => guards::forward_auth(options)?,
        "ipallowlist" | "ipwhitelist" => guards::allow_list(options)?,
        "ratelimit" | "inflightreq" | "circuitbreaker" | "retry" => limit(kind, options)?,
        "buffering" => {
            let response = Some(options.number("maxresponsebodybytes", 0)?).filter(|it| *it != 0);
            return Ok([limit(kind, options)?]
                .into_iter()
                .chain(response.map(Middleware::ResponseLimit))
                .collect());
        }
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
        // The proxy already keeps services' content types.
        "contenttype" => {
            options.ignore(&["autodetect"]);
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
        accepts_any_port: false,
        scheme: options
            .text("scheme")
            .ok_or("redirectscheme.scheme is missing")?
            .to_ascii_lowercase(),
        port: port.transpose().map_err(|_| "port is not a number")?,
        redirect,
    })
}

fn rate_key(options: &mut Options<'_>) -> Result<RateKey, String> {
    let (depth, except) = (
        guards::depth(options, "sourcecriterion.ipstrategy.depth")?,
        guards::ranges(options, "sourcecriterion.ipstrategy.excludedips")?,
    );
    let by_address = match (depth, except.is_empty()) {
        (0, true) => None,
        (0, false) => Some(RateKey::Except(except)),
        (depth, _) => Some(RateKey::Depth(depth)),
    };
    let by_header = options
        .text("sourcecriterion.requestheadername")
        .map(|it| RateKey::Header(it.to_owned()));
    let by_host = options
        .is_true("sourcecriterion.requesthost")?
        .then_some(RateKey::Host);
    let mut keys = [by_address, by_header, by_host].into_iter().flatten();
    match (keys.next(), keys.next()) {
        (key, None) => Ok(key.unwrap_or_default()),
        _ => Err("sourcecriterion has more than one strategy".to_owned()),
    }
}

fn limit(kind: &str, options: &mut Options<'_>) -> Result<Middleware, String> {
    Ok(match kind {
        "ratelimit" => Middleware::RateLimit {
            average: options.number("average", 0)?,
            period_ms: options.duration_ms("period", 1_000)?,
            burst: options.number("burst", 1)?,
            key: rate_key(options)?,
        },
        "inflightreq" => {
            let amount = options.number("amount", 0)?;
            Middleware::InFlightLimit(
                usize::try_from(amount).map_err(|_| "inflightreq.amount is too large")?,
            )
        }
        "circuitbreaker" => Middleware::CircuitBreaker(BreakerOptions {
            expression: options.text("expression").unwrap_or_default().to_owned(),
            check_ms: options.duration_ms("checkperiod", 100)?,
            fallback_ms: options.duration_ms("fallbackduration", 10_000)?,
            recovery_ms: options.duration_ms("recoveryduration", 10_000)?,
            status: u16::try_from(options.number("responsecode", 503)?).unwrap_or(0),
        }),
        "retry" => {
            options.ignore(&["initialinterval"]);
            let attempts = options.number("attempts", 1)?;
            Middleware::Retry(u32::try_from(attempts).map_err(|_| "retry.attempts is too large")?)
        }
        _ => {
            options.ignore(&["memrequestbodybytes", "memresponsebodybytes"]);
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
