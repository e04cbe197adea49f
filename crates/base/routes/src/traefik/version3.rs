//! What the swarm provider of Traefik 3 rejects, though skep could read it. These checks apply only if the swarm has such a
//! Traefik: a move must not publish a route that has never been served.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use super::tree::{Keys, Tree};
use super::{boolean, file, list, rule};
use crate::{RoutedContainer, ServiceInfo};

/// The options that Traefik 3.7 decodes, with their types. Each line of the file has a section and its keys; `*` stands for any rest.
static SCHEMA: LazyLock<BTreeMap<String, &str>> = LazyLock::new(|| {
    let lines = include_str!("schema.txt")
        .lines()
        .filter_map(|it| it.split_once(' '));
    let options = lines.flat_map(|(section, keys)| {
        keys.split(' ')
            .map(move |it| (section, it.split_once(':').unwrap_or((it, ""))))
    });
    options
        .map(|(section, (key, kind))| (format!("{section}.{key}"), kind))
        .collect()
});

#[derive(Debug, Default)]
pub(super) struct Version3 {
    rule_syntax: String,
    has_docker_provider: bool,
    /// The servers transports that accept any certificate. The default one has no name.
    insecure_transports: BTreeSet<String>,
    /// Services and middlewares as their labels spell them, since references are case-sensitive.
    names: BTreeSet<String>,
    /// By a router's name: its keys and service. None if two definitions differ.
    routers: BTreeMap<String, Option<Keys>>,
}

impl Version3 {
    /// From a Traefik's static configuration.
    pub fn new(given: &Keys) -> Option<Self> {
        let has = |start: &str| given.keys().any(|it| it.starts_with(start));
        let is_insecure = given
            .get("serverstransport.insecureskipverify")
            .and_then(|it| boolean(it))
            == Some(true);
        has("providers.swarm").then(|| Self {
            rule_syntax: given
                .get("core.defaultrulesyntax")
                .cloned()
                .unwrap_or_default(),
            has_docker_provider: has("providers.docker"),
            insecure_transports: is_insecure.then(String::new).into_iter().collect(),
            ..Self::default()
        })
    }

    pub fn applies_to(service: &ServiceInfo) -> bool {
        !service.id.starts_with(RoutedContainer::ID_PREFIX)
    }

    pub fn add_file(&mut self, text: &str) {
        for (name, keys) in file::members(
            &file::parse(text).unwrap_or_default(),
            "http",
            "serverstransports",
        ) {
            if keys.get("insecureskipverify").and_then(|it| boolean(it)) == Some(true) {
                self.insecure_transports.insert(format!("{name}@file"));
            }
        }
    }

    pub fn add_service(&mut self, service: &ServiceInfo, tree: &Tree) {
        if Self::check_service(service, tree).is_err() {
            return;
        }
        let labels = service.labels.keys().filter_map(|it| {
            super::below(it, "traefik.http.services.")
                .or(super::below(it, "traefik.http.middlewares."))
        });
        self.names
            .extend(labels.filter_map(|it| Some(it.split_once('.')?.0.to_owned())));
        for (name, keys) in &tree.routers {
            let mut keys = keys.clone();
            keys.entry("service".to_owned())
                .or_insert_with(|| tree.services.keys().next().cloned().unwrap_or_default());
            self.routers
                .entry(name.clone())
                .or_insert_with(|| Some(keys.clone()))
                .take_if(|it| *it != keys);
        }
    }

    /// An error for which Traefik ignores all labels of a service.
    pub fn check_service(service: &ServiceInfo, tree: &Tree) -> Result<(), String> {
        for (section, members) in [
            ("routers", &tree.routers),
            ("services", &tree.services),
            ("middlewares", &tree.middlewares),
        ] {
            for (name, keys) in members {
                if let Some((key, _)) = keys
                    .iter()
                    .find(|(key, value)| !is_valid(&format!("{section}.{key}"), value))
                {
                    return Err(format!(
                        "traefik.http.{section}.{name}.{key} is invalid in Traefik 3"
                    ));
                }
            }
        }
        let has_port = |keys: &Keys| {
            ["port", "url"]
                .iter()
                .any(|it| keys.contains_key(&format!("loadbalancer.server.{it}")))
        };
        let unnamed = (tree.services.is_empty() && (!tree.is_empty() || tree.streams.is_empty()))
            .then_some(&service.name);
        match tree
            .services
            .iter()
            .find(|(_, keys)| !has_port(keys))
            .map(|it| it.0)
            .or(unnamed)
        {
            Some(name) => Err(format!(
                "traefik.http.services.{name}.loadbalancer.server.port is required by Traefik 3"
            )),
            None => Ok(()),
        }
    }

    /// The error has the key and the reason.
    pub fn check_router(&self, name: &str, keys: &Keys) -> Result<(), (&'static str, String)> {
        if self.routers.get(name) == Some(&None) {
            return Err((
                "rule",
                "another service defines this router differently".to_owned(),
            ));
        }
        if let Some(text) = keys.get("rule") {
            let is_version_2 = keys.get("rulesyntax").unwrap_or(&self.rule_syntax) == "v2";
            rule::check_syntax(text, is_version_2).map_err(|error| ("rule", error))?;
        }
        let is_defined =
            |reference: &String| match reference.split_once('@').unwrap_or((reference, "swarm")) {
                (name, "swarm") => self.names.contains(name),
                (_, provider) => provider != "docker" || self.has_docker_provider,
            };
        for key in ["middlewares", "service"] {
            if let Some(name) = keys
                .get(key)
                .into_iter()
                .flat_map(|it| list(it))
                .find(|it| !is_defined(it))
            {
                return Err((
                    key,
                    format!(
                        "Traefik 3 does not find {name:?}: check its case, its provider and the service that defines it"
                    ),
                ));
            }
        }
        Ok(())
    }

    /// Whether Traefik would verify the certificates of a service's tasks. skep cannot.
    pub fn verifies_tasks(&self, keys: &Keys) -> bool {
        let transport = keys
            .get("loadbalancer.serverstransport")
            .map(|it| it.to_ascii_lowercase());
        !self.insecure_transports.contains(
            &transport
                .filter(|it| it != "default@internal")
                .unwrap_or_default(),
        )
    }
}

fn is_valid(option: &str, value: &str) -> bool {
    match SCHEMA.get(option).copied() {
        Some("boolean") => boolean(value).is_some(),
        Some("number") => value.parse::<i64>().is_ok(),
        // A plain number means seconds.
        Some("duration") => {
            value.parse::<i64>().is_ok() || skep_objects::go_duration::parse(value).is_ok()
        }
        Some(_) => true,
        None => option
            .match_indices(['.', '['])
            .any(|(at, _)| SCHEMA.contains_key(&format!("{}*", &option[..=at]))),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn durations_and_nested_options_are_checked() {
        for (option, value, is_valid) in [
            ("middlewares.ratelimit.period", "1m30s", true),
            ("middlewares.ratelimit.period", "90", true),
            ("middlewares.ratelimit.period", "1d", false),
            (
                "middlewares.ratelimit.sourcecriterion.ipstrategy.depth",
                "1",
                true,
            ),
            ("middlewares.ratelimit.sourcecriterion.header", "a", false),
            ("routers.observability.accesslogs", "false", true),
            ("routers.observability.accesslog", "false", false),
        ] {
            assert_eq!(super::is_valid(option, value), is_valid, "{option}={value}");
        }
    }
}
