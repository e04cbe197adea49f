//! Connects containers by interfaces that other programs made for them.

use std::os::fd::AsFd;

use super::LocalNetworks;
use crate::endpoint::{AttachedEndpoint, EndpointSpec, configure, first_free_name, mac_of};
use crate::error::NetError;
use crate::host_namespace::HostNamespace;
use crate::interface_names::alias;
use crate::sandbox::Sandbox;

impl LocalNetworks {
    /// Returns the interface to the host, where its plugin expects it. It gets its former name if that is known.
    pub(crate) fn detach_given(
        host: &HostNamespace,
        sandbox: &mut Sandbox,
        attached: &AttachedEndpoint,
    ) -> Result<(), NetError> {
        let (inside, spec) = (&attached.endpoint.ifname, &attached.spec);
        let failed = || NetError::netlink(format!("return interface {inside} to the host"));
        let Some(link) = sandbox.route.link(inside).map_err(failed())? else {
            return Ok(());
        };
        let name = spec.given.clone().filter(|it| !it.is_empty());
        let name = name.unwrap_or_else(|| format!("ep{:.12}", spec.endpoint_id));
        sandbox.route.set_up(link.index, false).map_err(failed())?;
        sandbox
            .route
            .rename_marked(inside, &name, "")
            .map_err(failed())?;
        sandbox
            .route
            .move_link(&name, host.netns.as_fd())
            .map_err(failed())
    }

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
