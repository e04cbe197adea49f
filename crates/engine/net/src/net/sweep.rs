//! Removes what an earlier run left in the kernel and this one does not need.

use std::path::Path;

use skep_files::FileError;
use skep_netlink::Netns;

use crate::error::NetError;
use crate::ingress::{remove_policy_rules, remove_tables};
use crate::interface_names::{alias, unmarked_name};
use crate::state::State;

/// Removes namespaces, interfaces and rules. The names of removed interfaces are added to `removed`.
pub(super) fn sweep(
    state: &mut State,
    pins: &Path,
    removed: &mut Vec<String>,
) -> Result<(), NetError> {
    state.swarm.sweep_wireguard();
    NetError::collect([
        sweep_namespaces(state, pins),
        sweep_interfaces(state, removed),
        state.local.sweep_ports(&mut state.host),
        sweep_mesh(state),
        state.swarm.sweep_ipsec(&mut state.host),
        state.swarm.sweep_filter(&mut state.host),
    ])
}

fn sweep_namespaces(state: &State, pins: &Path) -> Result<(), NetError> {
    let mut results = Vec::new();
    for entry in std::fs::read_dir(pins).map_err(FileError::on("list", pins))? {
        let entry = entry.map_err(FileError::on("list", pins))?;
        let Ok(name) = entry.file_name().into_string() else {
            continue;
        };
        let is_needed = state.containers.sandboxes.contains_key(&name)
            || state.containers.being_created.contains(&name)
            || state.swarm.owns_pin(&name);
        if !is_needed {
            results.push(Netns::unpin(&pins.join(&name)).map_err(NetError::from));
        }
    }
    NetError::collect(results)
}

fn sweep_interfaces(state: &mut State, removed: &mut Vec<String>) -> Result<(), NetError> {
    let failed = || NetError::netlink("sweep interfaces");
    let mut needed = state.local.container_interfaces();
    needed.extend(state.local.macvlans.parents());
    let endpoints = state.containers.endpoints.values();
    needed.extend(endpoints.map(|it| it.endpoint.peer_ifname.clone()));
    let host = &mut state.host;
    let (mark, unmarked) = (alias(&host.instance, ""), unmarked_name(&host.instance));
    let mut links = host.route.links().map_err(failed())?;
    links.retain(|link| link.alias.starts_with(&mark) || link.name == unmarked);
    links.retain(|link| !needed.contains(&link.name));
    removed.extend(links.iter().map(|link| link.name.clone()));
    let deleted = links.iter().map(|link| host.route.delete_link(&link.name));
    NetError::collect(deleted.map(|it| it.map_err(failed())))
}

fn sweep_mesh(state: &mut State) -> Result<(), NetError> {
    if state.swarm.ingress.is_some() {
        return Ok(());
    }
    let host = &mut state.host;
    let removed = remove_tables(&host.instance, &mut host.nft)
        .and_then(|()| remove_policy_rules(&mut host.route, &host.instance));
    removed.map_err(NetError::netlink("sweep the mesh"))
}
