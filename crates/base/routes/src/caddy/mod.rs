//! Parses caddy-docker-proxy labels: `caddy`, or `caddy_0`, `caddy_1` for several sites.

mod directives;
mod ignored;
mod matchers;
mod tree;

use std::collections::{BTreeMap, BTreeSet};

use skep_middleware::table::{Middleware, Redirect, Rule, Service};

use self::directives::Branch;
use self::tree::{Directive, LabelError};
use crate::builder::{Builder, HTTP, HTTPS, Listener};
use crate::domains::{ascii_domain, issuer};
use crate::{Backend, Issuer, ServiceInfo};

/// `caddy`, `caddy_0`, `caddy.reverse_proxy`
pub(crate) fn is_site(label: &str) -> bool {
    let site = label.split_once('.').map_or(label, |(site, _)| site);
    site == "caddy" || site.starts_with("caddy_")
}

/// The ports of containers that labels name.
pub(crate) fn ports(labels: &BTreeMap<String, String>) -> BTreeSet<u16> {
    let words = labels
        .iter()
        .filter(|(label, _)| is_site(label))
        .flat_map(|(_, value)| tree::words(value));
    words
        .filter_map(|it| Some(directives::upstream(&it)?.1))
        .collect()
}

pub(crate) fn read(service: &ServiceInfo, builder: &mut Builder) {
    let mut root = Directive::default();
    for (label, value) in service.labels.iter().filter(|(label, _)| is_site(label)) {
        root.insert(label, value);
    }
    // Others, such as `caddy_ingress_network`, are settings of caddy-docker-proxy.
    for site in root
        .children()
        .filter(|it| it.name == "caddy" || it.children().next().is_some())
    {
        if let Err((label, error)) = read_site(service, site, builder) {
            builder.problem(service, &label, format!("{error}: the site is disabled"));
        }
    }
}

fn read_site(
    service: &ServiceInfo,
    site: &Directive,
    builder: &mut Builder,
) -> Result<(), LabelError> {
    if site.words.first().is_some_and(|it| it.starts_with('(')) {
        return Err(site.error("snippets are not supported"));
    }
    let tls = || site.children().filter(|it| it.name == "tls");
    let branches = match tls()
        .flat_map(Directive::children)
        .find(|it| it.name != "dns")
    {
        Some(option) => Err(option.error("unsupported directive")),
        None => directives::branches(site, site, Branch::default()),
    };
    tls().for_each(|it| read_tls_arguments(service, it, builder));
    let name = format!("{}:{}@caddy", service.name, site.label);
    for address in site
        .words
        .iter()
        .flat_map(|it| it.split(','))
        .filter(|it| !it.is_empty())
    {
        let plain = address.strip_prefix("http://");
        let host = plain.unwrap_or_else(|| address.trim_start_matches("https://"));
        let host = ascii_domain(host.trim_end_matches('/')).map_err(|error| site.error(error))?;
        if plain.is_none() {
            builder.certificate(
                &[&host],
                if tls().any(|it| it.words == ["internal"]) {
                    Issuer::Private
                } else {
                    issuer(&host)
                },
            );
        }
        // Specificity orders the branches of several services that share a domain.
        let base = host.len() as u64 + if host.starts_with('*') { 0 } else { 500 };
        let mut priority = 0;
        for mut branch in branches
            .clone()
            .unwrap_or_else(|_| vec![Branch::default()])
            .into_iter()
            .rev()
        {
            priority = (priority + 1).max(base + branch.specificity);
            let target = branches
                .is_ok()
                .then(|| backend(service, &name, &branch, builder));
            let rule = match branch.rules.is_empty() {
                true => Rule::Host(host.clone()),
                false => Rule::All([vec![Rule::Host(host.clone())], branch.rules].concat()),
            };
            if plain.is_none() {
                builder.route(
                    &name,
                    &[Listener {
                        port: HTTPS,
                        has_tls: true,
                    }],
                    &rule,
                    priority,
                    &branch.middlewares,
                    target.as_deref(),
                );
                branch
                    .middlewares
                    .insert(0, Middleware::to_https(Redirect::Permanent));
            }
            builder.route(
                &name,
                &[Listener {
                    port: HTTP,
                    has_tls: false,
                }],
                &rule,
                priority + u64::from(plain.is_some()),
                &branch.middlewares,
                target.as_deref(),
            );
        }
    }
    branches.map(drop)
}

fn backend(service: &ServiceInfo, site: &str, branch: &Branch, builder: &mut Builder) -> String {
    let Some((scheme, port)) = branch.upstream else {
        builder
            .sites
            .local_routes
            .insert(site.to_owned(), service.id.clone());
        return builder.no_backend();
    };
    let name = format!("{site}:{port}");
    builder.backend(
        &name,
        Backend {
            service_ids: BTreeSet::from([service.id.clone()]),
            port: Some(port),
        },
        Service {
            scheme,
            ..Service::default()
        },
    );
    name
}

fn read_tls_arguments(service: &ServiceInfo, directive: &Directive, builder: &mut Builder) {
    match &directive.words[..] {
        [email] if email.contains('@') => {
            _ = builder
                .sites
                .account
                .email
                .get_or_insert_with(|| email.clone())
        }
        words if words.is_empty() || words == ["internal"] => {}
        _ => builder.problem(
            service,
            &directive.label,
            "its files are not read: use `skep certificate import`, and remove the label",
        ),
    }
}
