//! Connects containers by interfaces that other programs made for them.

use std::os::fd::AsFd;

use super::LocalNetworks;
use crate::endpoint::{AttachedEndpoint, EndpointSpec, configure, first_free_name, mac_of};
use crate::error::NetError;
use crate::host_namespace::HostNamespace;
use crate::interface_names::alias;
use crate::sandbox::Sandbox;

impl LocalNetworks {
    /// Puts the host's interface `given` into a container, or adopts the one that it has.
    pub(super) fn attach_given(
        host: &mut HostNamespace,
        sandbox: &mut Sandbox,
        spec: &EndpointSpec,
        given: &str,
    ) -> Result<AttachedEndpoint, NetError> {
        let failed = || {
            NetError::netlink(format!(
                "put interface {given:?} into the container of endpoint {}",
                spec.endpoint_id
            ))
        };
        let mark = alias(&host.instance, &spec.endpoint_id);
        let links = sandbox.route.links().map_err(failed())?;
        let link = match links.into_iter().find(|link| link.alias == mark) {
            Some(link) => link,
            None => {
                let ifname = first_free_name(&host.instance, spec, sandbox)?;
                let netns = sandbox.netns.clone();
                let moved = host.route.move_link(given, netns.as_fd());
                moved.map_err(failed())?;
                let renamed = sandbox.route.rename_marked(given, &ifname, &mark);
                renamed.map_err(failed())?;
                let link = sandbox.route.link(&ifname).map_err(failed())?;
                let link = link.unwrap_or_default();
                if let Some(mac) = spec.mac {
                    sandbox.route.set_mac(link.index, mac).map_err(failed())?;
                }
                link
            }
        };
        let mac = spec.mac.or(link.mac).unwrap_or_else(|| mac_of(spec));
        configure(spec, sandbox, link.index)?;
        Ok(AttachedEndpoint::new(
            spec,
            link.name,
            String::new(),
            mac,
            link.index,
        ))
    }
}
