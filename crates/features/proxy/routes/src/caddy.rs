//! Parses caddy-docker-proxy labels: `caddy`, or `caddy_0`, `caddy_1` for several sites.

use std::collections::{BTreeMap, BTreeSet};

use skep_proxy::table::{HeaderChange, Middleware, Redirect, Rule, Service};

use crate::builder::{Builder, HTTP, HTTPS, Listener};
use crate::domains::{check_domain, issuer};
use crate::{Backend, Issuer, ServiceInfo};

/// `caddy`, `caddy_0`, `caddy.reverse_proxy`
pub(crate) fn is_site(label: &str) -> bool {
    let site = label.split_once('.').map_or(label, |(site, _)| site);
    site == "caddy" || site.starts_with("caddy_")
}

/// The ports of containers that labels name.
pub(crate) fn ports(labels: &BTreeMap<String, String>) -> BTreeSet<u16> {
    let sites = labels.iter().filter(|(label, _)| is_site(label));
    sites
        .filter_map(|(_, value)| upstream(value).ok())
        .collect()
}

pub(crate) fn read(service: &ServiceInfo, builder: &mut Builder) {
    let mut sites: BTreeMap<&str, BTreeMap<&str, &str>> = BTreeMap::new();
    for (label, value) in &service.labels {
        let (site, directive) = label.split_once('.').unwrap_or((label, ""));
        if is_site(label) {
            sites.entry(site).or_default().insert(directive, value);
        }
    }
    for (label, directives) in sites {
        if let Err((directive, error)) = site(service, label, &directives, builder) {
            let label = match directive.as_str() {
                "" => label.to_owned(),
                directive => format!("{label}.{directive}"),
            };
            builder.problem(service, &label, error);
        }
    }
}

type LabelError = (String, String);

fn site(
    service: &ServiceInfo,
    label: &str,
    directives: &BTreeMap<&str, &str>,
    builder: &mut Builder,
) -> Result<(), LabelError> {
    let wrong = |directive: &str, text: &str| (directive.to_owned(), text.to_owned());
    let names = directives.get("").copied().unwrap_or_default();
    if names.starts_with('(') {
        return Err(wrong("", "snippets are not supported"));
    }
    let mut parts = Parts::default();
    let read = directives
        .iter()
        .filter(|(directive, _)| !directive.is_empty());
    let mut disabled = None;
    for (directive, value) in read {
        if let Err(error) = parts.take(directive, value) {
            disabled = Some((
                (*directive).to_owned(),
                format!("{error}: the site is disabled"),
            ));
        }
    }
    let names = names.split([',', ' ']).filter(|name| !name.is_empty());
    for address in names {
        let name = format!("{}:{label}@caddy", service.name);
        let plain = address.strip_prefix("http://");
        let host = plain.unwrap_or_else(|| address.trim_start_matches("https://"));
        let host = host.trim_end_matches('/').to_ascii_lowercase();
        check_domain(&host).map_err(|error| (String::new(), error))?;
        let rule = Rule::Host(host.clone());
        let priority = host.len() as u64;
        let listener = |port: u16| Listener {
            port,
            has_tls: port == HTTPS,
        };
        let served = if plain.is_some() { HTTP } else { HTTPS };
        for (route, extra) in parts.routes(&rule) {
            let target = disabled.is_none().then(|| format!("{name}:{}", extra.port));
            let backend = Backend {
                service_ids: BTreeSet::from([service.id.clone()]),
                port: Some(extra.port),
            };
            builder.backend(
                &format!("{name}:{}", extra.port),
                backend,
                Service::default(),
            );
            let priority = priority + extra.priority;
            let middlewares = [&parts.middlewares[..], &extra.middlewares[..]].concat();
            builder.route(
                &name,
                &[listener(served)],
                &route,
                priority,
                &middlewares,
                target.as_deref(),
            );
            if served == HTTPS {
                let to_https = Middleware::RedirectScheme {
                    scheme: "https".to_owned(),
                    port: None,
                    redirect: Redirect::Permanent,
                };
                builder.route(
                    &name,
                    &[listener(HTTP)],
                    &route,
                    priority,
                    &[to_https],
                    target.as_deref(),
                );
            }
        }
        if served == HTTPS {
            let from = if parts.is_internal {
                Issuer::SelfSigned
            } else {
                issuer(&host)
            };
            builder.certificate(&[&host], from);
        }
    }
    disabled.map_or(Ok(()), Err)
}

/// What the directives of a site say.
#[derive(Default)]
struct Parts {
    port: Option<u16>,
    /// Path prefixes that are stripped, with their ports.
    paths: BTreeMap<String, Option<u16>>,
    middlewares: Vec<Middleware>,
    is_internal: bool,
}

struct Extra {
    port: u16,
    priority: u64,
    middlewares: Vec<Middleware>,
}

impl Parts {
    fn take(&mut self, directive: &str, value: &str) -> Result<(), String> {
        // Numbers order directives: `0_reverse_proxy`.
        let name = directive.trim_start_matches(|char: char| char.is_ascii_digit() || char == '_');
        let words: Vec<&str> = value.split_whitespace().collect();
        match name {
            "reverse_proxy" => self.port = Some(upstream(value)?),
            "handle_path" => {
                let path = value.trim().trim_end_matches('*').trim_end_matches('/');
                self.paths.entry(path.to_owned()).or_default();
            }
            name if name.starts_with("handle_path.") && name.ends_with("reverse_proxy") => {
                let port = Some(upstream(value)?);
                for path in self.paths.values_mut() {
                    *path = port;
                }
                self.port = self.port.or(port);
            }
            "tls" => self.is_internal = words == ["internal"],
            "encode" => self.middlewares.push(Middleware::Compress {
                min_bytes: 512,
                excluded: Vec::new(),
            }),
            "redir" => self.middlewares.push(Middleware::RedirectRegex {
                pattern: "^.*$".to_owned(),
                replacement: words
                    .first()
                    .ok_or("the redirect target is missing")?
                    .replace("{uri}", ""),
                redirect: match words.get(1) {
                    Some(&("permanent" | "301" | "308")) => Redirect::Moved,
                    _ => Redirect::Found,
                },
            }),
            name if name == "header" || name.starts_with("header.") => {
                let named = name.strip_prefix("header.").map(|name| (name, value));
                let given = || value.trim().split_once(' ').unwrap_or((value.trim(), ""));
                let (name, value) = named.unwrap_or_else(given);
                let is_removed = name.starts_with('-');
                let value = if is_removed {
                    ""
                } else {
                    value.trim().trim_matches('"')
                };
                self.middlewares.push(Middleware::Headers {
                    request: Vec::new(),
                    response: vec![HeaderChange {
                        name: name.trim_start_matches(['-', '+']).to_owned(),
                        value: value.to_owned(),
                    }],
                    strict_transport: None,
                });
            }
            name if name.starts_with("tls.dns") => {}
            _ => return Err("unsupported directive".to_owned()),
        }
        Ok(())
    }

    /// The site's own route, and one for each stripped prefix.
    fn routes(&self, host: &Rule) -> Vec<(Rule, Extra)> {
        let usual = self.port.unwrap_or(HTTP);
        let path = |(path, port): (&String, &Option<u16>)| {
            let rule = Rule::All(vec![host.clone(), Rule::PathPrefix(path.clone())]);
            let extra = Extra {
                port: port.unwrap_or(usual),
                priority: path.len() as u64,
                middlewares: vec![Middleware::StripPrefix(vec![path.clone()])],
            };
            (rule, extra)
        };
        let mut routes: Vec<(Rule, Extra)> = self.paths.iter().map(path).collect();
        if self.paths.is_empty() {
            let extra = Extra {
                port: usual,
                priority: 0,
                middlewares: Vec::new(),
            };
            routes.push((host.clone(), extra));
        }
        routes
    }
}

/// `{{upstreams 8080}}`, `{{ upstreams http 8080 }}`: the port, 80 if there is none.
fn upstream(value: &str) -> Result<u16, String> {
    let inner = value
        .trim()
        .strip_prefix("{{")
        .and_then(|it| it.strip_suffix("}}"));
    let inner = inner.ok_or_else(|| format!("{value:?} is not {{{{upstreams PORT}}}}"))?;
    let mut words = inner.split_whitespace();
    if words.next() != Some("upstreams") {
        return Err(format!("{value:?} is not {{{{upstreams PORT}}}}"));
    }
    match words.last() {
        None | Some("http") => Ok(HTTP),
        Some(port) => port.parse().map_err(|_| format!("invalid port {port:?}")),
    }
}
