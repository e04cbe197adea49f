//! Flushes stale neighbour (ARP and NDP) entries. dockerd 28 gives containers random MAC addresses and skep assigns
//! different ones, so a cached entry would lose packets for half a minute.

use std::net::IpAddr;
use std::path::Path;

use skep_netlink::route::{Neighbour, RouteSocket};
use skep_netlink::{Mac, NetlinkError, Netns};

/// Deletes the entries for these addresses on the host's bridges and in the network namespaces of these processes. If
/// that fails, they expire later.
pub(super) fn forget(addresses: &[IpAddr], bridges: &[String], pids: impl Iterator<Item = i64>) {
    let _ = delete(addresses, |name| bridges.iter().any(|it| it == name));
    for pid in pids {
        // The container may have exited, or use the host's network.
        if let Ok(Some(netns)) = Netns::open(Path::new(&format!("/proc/{pid}/ns/net")))
            && !netns.is_process_own()
        {
            let _ = netns.run(|| delete(addresses, |name| name != "lo"));
        }
    }
}

/// Deletes them at the links that are meant, in the calling thread's namespace.
fn delete(addresses: &[IpAddr], is_meant: impl Fn(&str) -> bool) -> Result<(), NetlinkError> {
    let neighbour = |ip: &IpAddr| Neighbour {
        ip: *ip,
        mac: Mac::from_ip(*ip),
    };
    let neighbours: Vec<Neighbour> = addresses.iter().map(neighbour).collect();
    let mut route = RouteSocket::open()?;
    for link in route.links()?.iter().filter(|link| is_meant(&link.name)) {
        route.delete_neighbours(link.index, &neighbours)?;
    }
    Ok(())
}
