//! Writes the context that lists a swarm's servers.

use skep_client::{Client, Endpoint, Servers};
use skep_objects::api::node::Node;

use super::server::Server;
use crate::caller::env;
use crate::cmd::typed::get;
use crate::context::Context;
use crate::error::CliError;
use crate::stored_context::{KnownServer, StoredContext, check_name};

/// The context for a restored swarm. It replaces one that lists the servers of the lost swarm.
pub(super) fn for_restored_swarm(
    context: &Context,
    server: &Server,
    name: Option<&str>,
) -> Result<StoredContext, CliError> {
    named(context, server, name, |_| true)
}

/// A new context, or the one that an earlier `swarm init` has written. Nothing is stored yet.
pub(super) fn for_first_server(
    context: &Context,
    server: &Server,
    name: Option<&str>,
) -> Result<StoredContext, CliError> {
    named(context, server, name, |known| known.url == server.url)
}

/// An existing context is taken only if it lists a server that `allows` it.
fn named(
    context: &Context,
    server: &Server,
    name: Option<&str>,
    allows: impl Fn(&KnownServer) -> bool,
) -> Result<StoredContext, CliError> {
    let host = server
        .host()
        .replace(|it: char| !it.is_ascii_alphanumeric() && it != '.', "-");
    let name = name.map_or_else(|| format!("swarm-{host}"), str::to_owned);
    check_name(&name)?;
    let new = StoredContext::new(&context.config_dir, &name);
    if !new.exists() {
        return Ok(new);
    }
    let stored = StoredContext::load(&context.config_dir, &name)?;
    match stored.servers().iter().any(allows) {
        true => Ok(stored),
        false => Err(CliError::new(format!(
            "context {name:?} already exists: choose another with --context-name"
        ))),
    }
}

/// A server that was reinstalled must not take the context from the rest of its former swarm. `nodes` are those of its
/// present one.
pub(super) fn check_same_swarm(
    stored: &StoredContext,
    server: &Server,
    nodes: &[Node],
) -> Result<(), CliError> {
    let known = stored.servers();
    let mut nodes = nodes.iter();
    if known.len() <= 1 || nodes.any(|node| known.iter().any(|it| node.id == it.node)) {
        return Ok(());
    }
    Err(server.error(&format!(
"it is not a manager of the swarm of the context {:?}. Add it with `skep node add --manager`, or name a new context with --context-name", stored.name)))
}

pub(super) async fn record(
    managers: &Context,
    stored: &mut StoredContext,
    server: &Server,
    node: &Node,
    has_firewall: bool,
) -> Result<(), CliError> {
    let new = KnownServer {
        url: server.url.clone(),
        node: node.id.clone(),
        is_manager: false,
        has_firewall,
    };
    let mut all = stored.servers();
    match all
        .iter_mut()
        .find(|it| it.url == new.url || it.node == new.node)
    {
        Some(known) => *known = new,
        None => all.push(new),
    }
    store(managers, stored, all).await
}

/// For a command that has changed the roles of nodes, or removed some.
pub(in crate::cmd) async fn refresh_context(context: &Context) {
    if let Ok(mut stored) = StoredContext::find(context, &context.name) {
        let all = stored.servers();
        // Its manager may be the one that was demoted.
        let others = all
            .iter()
            .filter(|it| it.is_manager)
            .map(|it| (it.url.clone(), it.node.clone()));
        let Some(managers) = Servers::managers(others) else {
            return;
        };
        let managers = context.with_client(Client::new(
            Ok(Endpoint::Servers(managers)),
            None,
            Vec::new(),
        ));
        if let Err(error) = store(&managers, &mut stored, all).await {
            eprintln!("WARNING: the context's list of managers was not updated: {error}");
        }
    }
}

/// Takes the roles from the swarm's nodes, and drops the servers that are no longer among them.
async fn store(
    managers: &Context,
    stored: &mut StoredContext,
    mut all: Vec<KnownServer>,
) -> Result<(), CliError> {
    let nodes: Vec<Node> = get(&managers.client, "/nodes").await?;
    all.retain_mut(|known| {
        let node = nodes.iter().find(|it| it.id == known.node);
        known.is_manager = node.is_some_and(|it| it.spec.role == "manager");
        node.is_some()
    });
    if !all.iter().any(|it| it.is_manager) {
        return Err(CliError::new(
            "none of the context's servers is a manager: run `skep swarm init ssh://` with one that is",
        ));
    }
    stored.set_servers(&all);
    stored.save(&[])
}

/// The same for the current context, if `swarm init` has written it.
pub(super) async fn update(
    context: &Context,
    server: &Server,
    node: &Node,
    has_firewall: bool,
) -> Result<(), CliError> {
    let mut stored = StoredContext::find(context, &context.name)?;
    if !stored.servers().is_empty() {
        record(context, &mut stored, server, node, has_firewall).await?;
    }
    Ok(())
}

pub(super) fn activate(context: &Context, stored: &StoredContext) -> Result<(), CliError> {
    let mut config = context.config_file();
    let previous = config
        .text("currentContext")
        .unwrap_or("default")
        .to_owned();
    config.set("currentContext", Some(stored.name.as_str().into()));
    config.save()?;
    println!("Current context is now {:?}", stored.name);
    if previous != stored.name {
        println!(
            "Docker's CLI shares it, so `docker` commands now reach the swarm too. To switch back: skep context use {previous}"
        );
    }
    for variable in ["DOCKER_HOST", "DOCKER_CONTEXT"]
        .into_iter()
        .filter(|it| env(it).is_some())
    {
        eprintln!("WARNING: {variable} overrides that context. Unset it to reach the new swarm.");
    }
    Ok(())
}
