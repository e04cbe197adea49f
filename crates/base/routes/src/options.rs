//! Parses the `skep.http.*` labels of a service. They apply to all its routes in `skep.http`.

use std::collections::BTreeMap;

use skep_middleware::check_middleware;
use skep_middleware::table::{Middleware, RateKey};
use skep_objects::labels::routes::{Domain, parse_http};
use skep_objects::labels::{self, Kind, extras::parse_size};
use skep_objects::{
    HTTP_ALLOW_LABEL as ALLOW, HTTP_AUTH_LABEL as AUTH, HTTP_CLIENT_CA_LABEL as CLIENT_CA,
    HTTP_FORWARD_AUTH_HEADERS_LABEL as AUTH_HEADERS, HTTP_FORWARD_AUTH_LABEL as FORWARD_AUTH,
    HTTP_MAX_BODY_LABEL as MAX_BODY, HTTP_PLAIN_LABEL as PLAIN,
    HTTP_RATE_LIMIT_LABEL as RATE_LIMIT, HTTP_REDIRECT_LABEL as REDIRECT,
    HTTP_STRIP_PREFIX_LABEL as STRIP_PREFIX,
};

use crate::builder::Builder;
use crate::traefik::{duration_ms, htpasswd, list, range};
use crate::{ServiceInfo, auth_services};

type Labels = BTreeMap<String, String>;
/// The label, and what is wrong with it.
pub(crate) type OptionError = (&'static str, String);

/// In the order in which their middlewares run: a client that is refused costs no password check.
const MIDDLEWARES: [&str; 6] = [ALLOW, RATE_LIMIT, CLIENT_CA, AUTH, FORWARD_AUTH, MAX_BODY];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum PlainHttp {
    #[default]
    Redirected,
    Served,
    Only,
}

/// The options that are not middlewares.
#[derive(Debug, Default)]
pub(crate) struct Options {
    pub plain: PlainHttp,
    pub strips_prefix: bool,
    /// With the target URL. None: the service's first domain.
    pub redirects: Vec<(Domain, Option<String>)>,
}

impl Options {
    pub fn parse(labels: &Labels) -> Result<Self, OptionError> {
        let value = |label: &str| labels.get(label).map_or("", |it| it.trim());
        let wrong = |label, text: &str| Err((label, text.to_owned()));
        let plain = match value(PLAIN) {
            "" | "false" => PlainHttp::Redirected,
            "true" => PlainHttp::Served,
            "only" => PlainHttp::Only,
            _ => return wrong(PLAIN, "must be true, false or only"),
        };
        if plain != PlainHttp::Redirected && labels.contains_key(CLIENT_CA) {
            return wrong(PLAIN, "plain HTTP has no client certificates");
        }
        if !value(AUTH_HEADERS).is_empty() && !labels.contains_key(FORWARD_AUTH) {
            return wrong(AUTH_HEADERS, "needs skep.http.forward-auth");
        }
        let strips_prefix = match value(STRIP_PREFIX) {
            "" | "false" => false,
            "true" => true,
            _ => return wrong(STRIP_PREFIX, "must be true or false"),
        };
        let redirects: Result<Vec<_>, _> = list(value(REDIRECT))
            .iter()
            .map(|it| redirect(it))
            .collect();
        let redirects = redirects.map_err(|error| (REDIRECT, error))?;
        let served = parse_http(value(skep_objects::HTTP_LABEL)).unwrap_or_default();
        for (from, to) in &redirects {
            if served
                .iter()
                .any(|it| it.name == from.name && it.path == from.path)
            {
                return Err((
                    REDIRECT,
                    format!("{}{} is in skep.http too", from.name, from.path),
                ));
            }
            if to.is_none() && served.first().is_some_and(|it| it.name.starts_with('*')) {
                return wrong(REDIRECT, "the first domain is a wildcard: write DOMAIN=URL");
            }
        }
        Ok(Self {
            plain,
            strips_prefix,
            redirects,
        })
    }
}

/// Validates the `skep.http.*` labels of a service and its containers, but not the secrets and services that they name.
///
/// # Errors
/// A message for the user who wrote them.
pub fn check_options(labels: &Labels, container: &Labels) -> Result<(), String> {
    let is_misplaced = |it: &&str| {
        container.contains_key(*it)
            && !labels.contains_key(*it)
            && labels.contains_key(skep_objects::HTTP_LABEL)
    };
    if let Some(label) = MIDDLEWARES.into_iter().find(is_misplaced) {
        return Err(format!(
            "label {label}: set it on the service (--label, or deploy.labels), not on its containers"
        ));
    }

    let is_option = |name: &&String| {
        name.starts_with(skep_objects::HTTP_LABEL)
            && labels::find(name).is_some_and(|it| it.on.contains(&Kind::Service))
    };
    if let Some(option) = labels.keys().find(is_option)
        && !labels.contains_key(skep_objects::HTTP_LABEL)
    {
        return Err(format!(
            "label {option}: applies to the routes of skep.http, which is missing"
        ));
    }
    // Other unknown labels only get a warning.
    let option = |name: &'static str| &name[skep_objects::HTTP_LABEL.len()..];
    for name in labels.keys().filter(|it| labels::find(it).is_none()) {
        let lower = name.to_ascii_lowercase();
        if let Some(meant) = lower.strip_prefix(skep_objects::HTTP_LABEL).and_then(|it| {
            skep_objects::similar_word::nearest(it, MIDDLEWARES.into_iter().map(option))
        }) {
            return Err(format!(
                "unknown label {name}; did you mean {}{meant}?",
                skep_objects::HTTP_LABEL
            ));
        }
    }
    let checked = Options::parse(labels).and_then(|_| {
        MIDDLEWARES.into_iter().try_for_each(|label| {
            middleware(label, labels, &|_| Ok(None))
                .map(drop)
                .map_err(|error| (label, error))
        })
    });
    checked.map_err(|(label, error)| format!("label {label}: {error}"))
}

/// The secrets that the routes of a service may need.
#[must_use]
pub fn secret_names(service: &ServiceInfo) -> Vec<String> {
    let named = secrets_of_labels(service).flatten();
    named.chain(service.secrets.values().cloned()).collect()
}

/// For each label that names a secret, the names that it may mean. The first one that exists is used.
pub fn secrets_of_labels(service: &ServiceInfo) -> impl Iterator<Item = [String; 2]> {
    [AUTH, CLIENT_CA]
        .into_iter()
        .filter_map(|label| Some(spellings(service, service.labels.get(label)?.trim())))
}

/// The stack's own secret goes first.
fn spellings(service: &ServiceInfo, secret: &str) -> [String; 2] {
    [format!("{}_{secret}", service.stack()), secret.to_owned()]
}

pub(crate) fn middlewares(
    service: &ServiceInfo,
    builder: &mut Builder,
) -> Result<Vec<Middleware>, OptionError> {
    // Nothing has validated those of a container.
    check_options(&service.labels, &Labels::new()).map_err(|error| ("", error))?;
    let mut all = Vec::new();
    for label in MIDDLEWARES {
        let secret = |name: &str| {
            if service.id.starts_with(crate::RoutedContainer::ID_PREFIX) {
                return Err("only services can use secrets".to_owned());
            }
            let found = spellings(service, name)
                .iter()
                .find_map(|it| builder.settings.secrets.get(it));
            // The value may be a password that was mistaken for a name.
            found
                .cloned()
                .map(Some)
                .ok_or_else(|| "it names no secret that is available".to_owned())
        };
        if let Some(mut middleware) =
            middleware(label, &service.labels, &secret).map_err(|error| (label, error))?
        {
            auth_services::link(&mut middleware, service.stack(), builder)
                .map_err(|error| (label, error))?;
            all.push(middleware);
        }
    }
    Ok(all)
}

/// `secret` returns None if only the syntax is checked.
fn middleware(
    label: &str,
    labels: &Labels,
    secret: &dyn Fn(&str) -> Result<Option<String>, String>,
) -> Result<Option<Middleware>, String> {
    let Some(value) = labels.get(label).map(|it| it.trim()) else {
        return Ok(None);
    };
    let middleware = match label {
        // An unset variable in a stack file must not remove a protection.
        _ if value.is_empty() => return Err("is empty".to_owned()),
        AUTH | CLIENT_CA if value.contains([':', '/', ' ']) => {
            return Err("must be the name of a secret".to_owned());
        }
        AUTH | CLIENT_CA => match secret(value)? {
            None => return Ok(None),
            Some(text) if label == AUTH => Middleware::BasicAuth {
                users: htpasswd(&text)?,
                realm: "restricted".to_owned(),
                is_removed: true,
                user_header: Some("X-Forwarded-User".to_owned()),
            },
            Some(text) => Middleware::ClientCertificate(certificates_in(&text)),
        },
        ALLOW => Middleware::IpAllowList {
            ranges: list(value)
                .iter()
                .map(|it| range(it))
                .collect::<Result<_, _>>()?,
            depth: 0,
        },
        RATE_LIMIT => rate_limit(value).ok_or("must be a rate, such as 10/s or 100/5m")?,
        FORWARD_AUTH => Middleware::ForwardAuth {
            address: value.to_owned(),
            copied: labels
                .get(AUTH_HEADERS)
                .map(|it| list(it))
                .unwrap_or_default(),
            copied_pattern: None,
            shown: Vec::new(),
            trusts_forwarded: false,
            options: Box::new(skep_middleware::table::AuthOptions {
                keeps_location: true,
                ..Default::default()
            }),
        },
        _ => Middleware::BodyLimit(
            parse_size(value)
                .and_then(|it| u64::try_from(it).ok())
                .filter(|it| *it > 0)
                .ok_or("must be a size, such as 10m")?,
        ),
    };
    check_middleware(&middleware).map(|()| Some(middleware))
}

/// Every node gets the table, so a key in the secret is left out.
fn certificates_in(pem: &str) -> String {
    let blocks = pem
        .split("-----BEGIN CERTIFICATE-----")
        .skip(1)
        .filter_map(|it| it.split_once("-----"));
    blocks
        .map(|(content, _)| {
            [
                "-----BEGIN CERTIFICATE-----",
                content,
                "-----END CERTIFICATE-----\n",
            ]
            .concat()
        })
        .collect()
}

fn rate_limit(value: &str) -> Option<Middleware> {
    let (count, period) = value
        .split_once('/')
        .filter(|(_, period)| !period.is_empty())?;
    let average = count.trim().parse().ok().filter(|it| *it > 0)?;
    let period_ms = duration_ms(period).or_else(|| duration_ms(&format!("1{period}")));
    Some(Middleware::RateLimit {
        average,
        period_ms: period_ms.filter(|it| (1..=86_400_000).contains(it))?,
        burst: average,
        key: RateKey::Client,
    })
}

/// `www.example.com`, or `example.com/old=https://example.org/new`
fn redirect(item: &str) -> Result<(Domain, Option<String>), String> {
    let (from, to) = item
        .split_once('=')
        .map_or((item, None), |(from, to)| (from, Some(to.trim())));
    let is_url = |to: &str| {
        to.split_once("://")
            .is_some_and(|(scheme, rest)| ["http", "https"].contains(&scheme) && !rest.is_empty())
            && to
                .bytes()
                .all(|it| it.is_ascii_graphic() && !b"?#".contains(&it))
    };
    match parse_http(from)?.pop() {
        Some(from)
            if from.port.is_none()
                && from.path.is_ascii()
                && to.map_or(from.path.is_empty(), is_url) =>
        {
            Ok((from, to.map(str::to_owned)))
        }
        _ => Err(format!(
            "{item:?} must be DOMAIN, or DOMAIN[/PATH]=URL in ASCII and without a query"
        )),
    }
}
