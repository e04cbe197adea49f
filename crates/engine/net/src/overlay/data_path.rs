//! How packets travel between nodes: their source address, their size, and the host's limits for it.

use std::fs;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::path::Path;

use crate::error::NetError;
use crate::host_namespace::HostNamespace;

/// The MTU of networks that set none.
pub(crate) const ETHERNET_MTU: u32 = 1500;

/// The route to an address does not depend on the port.
const ANY_PORT: u16 = 4789;

/// The size of the kernel's neighbour table, which all network namespaces share. With the default size
/// packets are lost once several hundred containers talk to each other.
const NEIGHBOUR_LIMITS: [(&str, u64); 3] = [
    ("gc_thresh1", 8192),
    ("gc_thresh2", 49152),
    ("gc_thresh3", 65536),
];

/// Returns the address from which packets of a node are sent that others reach at `address`, and
/// the MTU of that interface. The MTU is limited to Ethernet's, so that nodes with a larger one can
/// reach those with a smaller one.
///
/// An address that no interface has is translated by another device. Then the kernel chooses the
/// source of each packet.
pub(crate) fn find_data_path(
    host: &mut HostNamespace,
    address: IpAddr,
) -> Result<(IpAddr, u32), NetError> {
    let failed = || NetError::netlink("read the data path's MTU");
    let addresses = host.route.addresses().map_err(failed())?;
    let is_here = addresses.iter().any(|a| a.cidr.addr == address);
    let leaves_from = match is_here {
        true => Some(address),
        false => host.netns.run(|| source_towards(address))?.ok(),
    };
    let index = addresses.iter().find(|a| Some(a.cidr.addr) == leaves_from);
    let index = index.map(|address| address.index);
    let links = host.route.links().map_err(failed())?;
    let link = links.iter().find(|link| Some(link.index) == index);
    let mtu = link.map_or(ETHERNET_MTU, |link| link.mtu.min(ETHERNET_MTU));
    let source = if is_here { address } else { any_of(address) };
    Ok((source, mtu))
}

/// The address that packets to another one leave from, in the calling thread's network. Nothing is
/// sent.
pub fn source_towards(address: IpAddr) -> io::Result<IpAddr> {
    let socket = UdpSocket::bind((any_of(address), 0))?;
    socket.connect((address, ANY_PORT))?;
    Ok(socket.local_addr()?.ip())
}

/// No address in particular, of the same family.
fn any_of(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    }
}

/// Raises the kernel's limits where they are lower. `settings` is `/proc/sys/net`.
pub(crate) fn raise_neighbour_limits(settings: &Path) {
    for family in ["ipv4", "ipv6"] {
        let dir = settings.join(family).join("neigh/default");
        for (name, wanted) in NEIGHBOUR_LIMITS {
            let path = dir.join(name);
            if let Err(error) = raise(&path, wanted) {
                tracing::warn!(path = %path.display(), %error,
                    "enlarging the kernel's neighbour table failed: with hundreds of containers on overlay networks packets may be lost");
            }
        }
    }
}

fn raise(path: &Path, wanted: u64) -> io::Result<()> {
    let now = match fs::read_to_string(path) {
        Ok(text) => text,
        // A kernel without IPv6.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    match now.trim().parse::<u64>() {
        Ok(now) if now >= wanted => Ok(()),
        _ => fs::write(path, wanted.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_raised_and_never_lowered() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("gc_thresh1");
        for (before, after) in [("128\n", "8192"), ("9000\n", "9000\n")] {
            fs::write(&path, before).unwrap();
            raise(&path, 8192).unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), after);
        }
        raise(&dir.path().join("no-such-family"), 8192).unwrap();
        assert!(
            raise(dir.path(), 8192).is_err(),
            "it is reported, not fatal"
        );
    }

    #[test]
    fn the_tables_of_both_families_have_dockerd_s_sizes() {
        let settings = tempfile::tempdir().unwrap();
        let dirs =
            ["ipv4", "ipv6"].map(|family| settings.path().join(family).join("neigh/default"));
        let names = ["gc_thresh1", "gc_thresh2", "gc_thresh3"];
        for dir in &dirs {
            fs::create_dir_all(dir).unwrap();
            for (name, found) in names.iter().zip(["128\n", "512\n", "1024\n"]) {
                fs::write(dir.join(name), found).unwrap();
            }
        }
        raise_neighbour_limits(settings.path());
        for dir in &dirs {
            let now = names.map(|name| fs::read_to_string(dir.join(name)).unwrap());
            assert_eq!(now, ["8192", "49152", "65536"]);
        }
    }

    #[test]
    fn packets_to_this_host_leave_from_the_address_they_go_to() {
        let home: IpAddr = "127.0.0.1".parse().unwrap();
        assert_eq!(source_towards(home).unwrap(), home);
    }
}
