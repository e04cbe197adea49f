//! A container's network namespace, with netlink sockets into it that any thread can use.

use std::os::fd::OwnedFd;
use std::path::Path;

use skep_netlink::Netns;
use skep_netlink::nft::NftSocket;
use skep_netlink::route::{Keep, RouteSocket};

use crate::dns::DnsServer;
use crate::error::NetError;
use crate::ingress::TaskRules;
use crate::vip::{Place, VipTables};

/// The loopback has this index in every namespace.
const LOOPBACK: u32 = 1;

#[derive(Debug)]
pub(crate) struct Sandbox {
    pub netns: Netns,
    pub route: RouteSocket,
    pub nft: NftSocket,
    /// Ids of its endpoints, in the order in which they were attached.
    pub endpoints: Vec<String>,
    /// Service addresses of networks without a [`ServiceRouter`](crate::vip::ServiceRouter).
    pub vips: VipTables,
    /// For tasks that are on the routing mesh.
    pub mesh: TaskRules,
    pub dns: Option<DnsServer>,
    /// The sockets of an earlier daemon's name server, until this one starts its own.
    pub inherited_dns: Option<[OwnedFd; 2]>,
}

fn open_sockets() -> Result<(RouteSocket, NftSocket), NetError> {
    let route = RouteSocket::open().map_err(NetError::netlink("open rtnetlink socket"))?;
    let nft = NftSocket::open().map_err(NetError::netlink("open nf_tables socket"))?;
    Ok((route, nft))
}

impl Sandbox {
    /// Opens the namespace pinned here, or makes it, with its loopback up.
    pub fn open_or_create(pin: &Path) -> Result<Sandbox, NetError> {
        let (netns, (mut route, mut nft), is_fresh) = match Netns::recover(pin)? {
            Some(netns) => {
                let sockets = netns.run(open_sockets)??;
                (netns, sockets, false)
            }
            None => {
                let (netns, sockets) = Netns::create(pin, open_sockets)?;
                (netns, sockets, true)
            }
        };
        // The main table is the container's to change, as a VPN client does.
        route.keep(Keep::PolicyRouting);
        let up = route.set_up(LOOPBACK, true);
        up.map_err(NetError::netlink("set loopback up"))?;
        let failed = NetError::netlink("look for service addresses");
        let has_rules = !is_fresh && VipTables::exist(&mut nft).map_err(failed)?;
        Ok(Sandbox {
            vips: VipTables::new(netns.clone(), Place::Container, !has_rules),
            netns,
            route,
            nft,
            endpoints: Vec::new(),
            mesh: TaskRules::default(),
            dns: None,
            inherited_dns: None,
        })
    }
}
