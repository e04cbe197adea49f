//! Finds the service that the address of a forward auth names.

use std::collections::BTreeSet;

use skep_middleware::table::{Middleware, Scheme, Service};

use crate::Backend;
use crate::builder::{Builder, HTTP, HTTPS};

/// The names of a service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Peer {
    pub id: String,
    pub name: String,
    /// On the networks that other stacks may share.
    pub aliases: Vec<String>,
}

/// Adds the auth service of a middleware to the table, unless it is a host outside the swarm. `stack` defines it.
pub(crate) fn link(
    middleware: &mut Middleware,
    stack: &str,
    builder: &mut Builder,
) -> Result<(), String> {
    let Middleware::ForwardAuth {
        address, options, ..
    } = middleware
    else {
        return Ok(());
    };
    let (scheme, rest) = address.split_once("://").unwrap_or_default();
    let (scheme, default_port) = if scheme == "https" {
        (Scheme::Https, HTTPS)
    } else {
        (Scheme::Http, HTTP)
    };
    let authority = rest.split(['/', '?']).next().unwrap_or_default();
    if authority.contains('@') {
        return Err("credentials in the auth address are not supported".to_owned());
    }
    if authority.starts_with('[') {
        return Ok(());
    }
    let (host, port) = match authority.split_once(':') {
        Some((host, port)) => (
            host,
            port.parse()
                .ok()
                .filter(|it| *it != 0)
                .ok_or("the auth address has an invalid port")?,
        ),
        None => (authority, default_port),
    };
    let name = host.strip_prefix("tasks.").unwrap_or(host);
    let Some(peer) = find(
        &builder.settings.peers,
        stack,
        name,
        builder.current.is_traefik,
    )?
    .cloned() else {
        return match name.contains('.') || name == "localhost" {
            true => Ok(()),
            false => Err(format!("auth service {name:?} not found")),
        };
    };
    if scheme == Scheme::Https && builder.current.is_traefik && !options.skips_verification {
        return Err("it needs tls.insecureSkipVerify: skep cannot verify tasks".to_owned());
    }
    let backend = Backend {
        service_ids: BTreeSet::from([peer.id.clone()]),
        port: Some(port),
    };
    // Two stacks may each have a service of this name, and a route's backend may have it too.
    let is_ambiguous = host != peer.name && builder.settings.peers.iter().any(|it| it.name == host);
    let name = match authority == peer.name {
        true => format!("{authority}:{port}"),
        false => authority.to_owned(),
    };
    let is_taken = builder
        .sites
        .backends
        .get(&name)
        .is_some_and(|it| *it != backend);
    options.backend = match is_ambiguous || is_taken || scheme == Scheme::Https {
        true => Some(format!("{}:{port}/auth", peer.name)),
        false => Some(name).filter(|it| it != authority),
    };
    builder.backend(
        options.backend.as_deref().unwrap_or(authority),
        backend,
        Service {
            scheme,
            ..Service::default()
        },
    );
    builder
        .sites
        .auth_ports
        .entry(peer.id)
        .or_default()
        .insert(port);
    Ok(())
}

/// Looks in the stack, then at the names of all services. For Traefik, whose DNS would find them, aliases count too.
fn find<'a>(
    peers: &'a [Peer],
    stack: &str,
    name: &str,
    is_traefik: bool,
) -> Result<Option<&'a Peer>, String> {
    let named = |name: &str| peers.iter().find(|it| it.name.eq_ignore_ascii_case(name));
    if let Some(peer) = named(&format!("{stack}_{name}")).or_else(|| named(name)) {
        return Ok(Some(peer));
    }
    let mut aliased = peers.iter().filter(|it| {
        is_traefik && !name.contains('.') && it.aliases.iter().any(|alias| alias == name)
    });
    match (aliased.next(), aliased.next()) {
        (Some(one), Some(other)) => Err(format!(
            "auth service {name:?} may be {} or {}: use its full name",
            one.name, other.name
        )),
        (only, _) => Ok(only),
    }
}
