//! Swarm-wide settings of the reverse proxy, from the swarm's labels.

use std::collections::BTreeMap;

use ipnet::IpNet;
use skep_middleware::table::{LogFormat, Table};
use skep_objects::{
    HTTP_CONNECTIONS_LABEL, HTTP_LABELS_LABEL, HTTP_LOG_LABEL, HTTP_PROXY_PROTOCOL_LABEL,
    HTTP_TRUST_LABEL,
};

/// Which label syntaxes are read besides `skep.http`, and options for all routes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Settings {
    pub reads_traefik: bool,
    pub reads_caddy: bool,
    /// Those labels are read on containers too.
    pub reads_containers: bool,
    /// All services, with routes or without.
    pub peers: Vec<crate::Peer>,
    /// The texts of the secrets in [`secret_names`](crate::secret_names).
    pub secrets: BTreeMap<String, String>,
    /// The last [`Routing::owners`](crate::Routing::owners).
    pub owners: BTreeMap<String, String>,
    /// Traefik's files with middlewares (`auth@file`), as YAML.
    pub files: Vec<String>,
    pub log: Option<LogFormat>,
    /// Trusted proxies, whose `X-Forwarded-*` headers and PROXY protocol are accepted.
    pub trusted: Vec<IpNet>,
    pub has_proxy_protocol: bool,
    /// The error page for unknown domains and unavailable services.
    pub error_page: Option<String>,
    pub connections_of_client: Option<usize>,
}

impl Settings {
    /// For code that does not know which label syntaxes the swarm reads.
    #[must_use]
    pub fn reading_all() -> Self {
        Self {
            reads_traefik: true,
            reads_caddy: true,
            ..Self::default()
        }
    }

    /// Reads the swarm's labels. The caller fills in the contents of configs.
    ///
    /// # Errors
    /// Names the invalid label and its allowed values.
    pub fn of(labels: &BTreeMap<String, String>) -> Result<Self, String> {
        let (settings, errors) = Self::read(labels);
        errors.into_iter().next().map_or(Ok(settings), Err)
    }

    /// The valid values, and an error for each other one. dockerd and newer releases may have stored those.
    #[must_use]
    pub fn read(labels: &BTreeMap<String, String>) -> (Self, Vec<String>) {
        let (mut settings, mut errors) = (Self::default(), Vec::new());
        for (label, value) in labels {
            let mut wrong = |wanted: &str| {
                errors.push(format!(
                    "invalid value {value:?} of label {label}: must be {wanted}"
                ));
            };
            match label.as_str() {
                HTTP_LABELS_LABEL => {
                    for tool in items(value) {
                        match tool {
                            "traefik" => settings.reads_traefik = true,
                            "caddy" => settings.reads_caddy = true,
                            "containers" => settings.reads_containers = true,
                            _ => {
                                wrong("traefik, caddy or traefik,caddy, optionally with containers")
                            }
                        }
                    }
                }
                HTTP_LOG_LABEL => match value.as_str() {
                    "" | "off" => {}
                    "combined" => settings.log = Some(LogFormat::Combined),
                    "json" => settings.log = Some(LogFormat::Json),
                    _ => wrong("combined, json or off"),
                },
                HTTP_TRUST_LABEL => {
                    for range in items(value) {
                        match crate::traefik::range(range) {
                            Ok(range) => settings.trusted.push(range),
                            Err(_) => wrong("comma-separated CIDRs, such as 192.0.2.0/24"),
                        }
                    }
                }
                HTTP_PROXY_PROTOCOL_LABEL => match value.as_str() {
                    "true" => settings.has_proxy_protocol = true,
                    "" | "false" => {}
                    _ => wrong("true or false"),
                },
                HTTP_CONNECTIONS_LABEL => match value.parse() {
                    Ok(number) if number > 0 => settings.connections_of_client = Some(number),
                    _ => wrong("a number above 0"),
                },
                _ => {}
            }
        }
        if settings.has_proxy_protocol && settings.trusted.is_empty() {
            settings.has_proxy_protocol = false;
            errors.push(format!(
                "label {HTTP_PROXY_PROTOCOL_LABEL} needs {HTTP_TRUST_LABEL}: the CIDRs of the trusted proxies"
            ));
        }
        (settings, errors)
    }

    /// Applies the settings to a finished table.
    pub(crate) fn apply(&self, table: &mut Table) {
        table.log = self.log;
        table.error_page.clone_from(&self.error_page);
        if let Some(limit) = self.connections_of_client {
            table.connections_of_client = limit;
        }
        for entry in table.entries.values_mut() {
            entry.trusted.extend(&self.trusted);
            entry.peer_is_client &= self.trusted.is_empty();
            entry.proxy_protocol |= self.has_proxy_protocol;
            if let Some(trust) = &mut entry.separate_trust {
                trust.forwarded_headers.extend(&self.trusted);
                trust
                    .required_proxy_protocol
                    .extend(self.trusted.iter().filter(|_| self.has_proxy_protocol));
            }
        }
    }
}

fn items(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim).filter(|it| !it.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(labels: &[(&str, &str)]) -> Result<Settings, String> {
        let labels = labels.iter();
        let labels = labels.map(|(label, value)| ((*label).to_owned(), (*value).to_owned()));
        Settings::of(&labels.collect())
    }

    #[test]
    fn an_invalid_value_leaves_the_others_in_force() {
        let labels = [(HTTP_LABELS_LABEL.to_owned(), "nginx,traefik".to_owned())];
        let (read, errors) = Settings::read(&labels.into());
        assert_eq!((read.reads_traefik, errors.len()), (true, 1));
    }

    #[test]
    fn the_swarm_s_labels_are_read_or_refused() {
        let read = of(&[
            (HTTP_LABELS_LABEL, "traefik, caddy"),
            (HTTP_LOG_LABEL, "json"),
            (HTTP_TRUST_LABEL, "192.0.2.0/24,2001:db8::1"),
            (HTTP_PROXY_PROTOCOL_LABEL, "true"),
            ("skep.rebalance", "auto"),
        ]);
        let read = read.unwrap();
        assert!(read.reads_traefik && read.reads_caddy && read.has_proxy_protocol);
        assert_eq!((read.log, read.trusted.len()), (Some(LogFormat::Json), 2));
        for (label, value, wanted) in [
            (
                HTTP_LABELS_LABEL,
                "nginx",
                "traefik, caddy or traefik,caddy, optionally with containers",
            ),
            (HTTP_LOG_LABEL, "xml", "combined, json or off"),
            (HTTP_CONNECTIONS_LABEL, "0", "a number above 0"),
        ] {
            let error = of(&[(label, value)]).unwrap_err();
            assert!(error.ends_with(wanted), "{error}");
        }
        let alone = of(&[(HTTP_PROXY_PROTOCOL_LABEL, "true")]).unwrap_err();
        assert!(alone.contains(HTTP_TRUST_LABEL), "{alone}");
    }
}
