//! Inspects a bridge that may already exist.

use skep_netlink::route::Link;

use super::{ExistingBridge, device};
use crate::error::NetError;
use crate::host_namespace::HostNamespace;
use crate::interface_names::alias;

/// What there is of a bridge of this name.
pub(crate) fn existing_bridge(
    host: &mut HostNamespace,
    name: &str,
) -> Result<Option<ExistingBridge>, NetError> {
    let failed = || NetError::netlink(format!("inspect bridge {name}"));
    let Some(link) = host.route.link(name).map_err(failed())? else {
        return Ok(None);
    };
    let addresses = device::addresses_of(link.index, &mut host.route).map_err(failed())?;
    let links = host.route.links().map_err(failed())?;
    let mark = alias(&host.instance, "");
    let ports = links.iter().filter(|port| port.master == Some(link.index));
    let endpoint = |port: &Link| port.alias.strip_prefix(&mark).map(str::to_owned);
    let (link_local, addresses) = addresses.into_iter().partition(device::is_link_local);
    Ok(Some(ExistingBridge {
        is_own: link.alias.starts_with(&mark),
        addresses,
        link_local,
        is_unused: link.kind == "bridge" && link.alias.is_empty() && ports.clone().next().is_none(),
        endpoints: ports.filter_map(endpoint).collect(),
    }))
}
