//! Removes overlay networks that dockerd leaves in the kernel when it stops while tasks are exiting. A VXLAN id can
//! exist only once on a host, so skep's containers on the same network would reach no other node.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use skep_files::FileError;
use skep_netlink::route::RouteSocket;
use skep_netlink::{NetlinkError, Netns};

use crate::error::{AdoptError, Result};

/// Removes their namespaces. dockerd has stopped, and re-creates them when it needs them.
pub(crate) fn remove(exec_root: &Path) -> Result<()> {
    let folder = exec_root.join("netns");
    let entries = match fs::read_dir(&folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        entries => entries.map_err(FileError::on("read", &folder))?,
    };
    for entry in entries {
        let entry = entry.map_err(FileError::on("read", &folder))?;
        if is_of_overlay(&entry.file_name().to_string_lossy()) {
            remove_namespace(&entry.path()).map_err(|why| AdoptError::Api {
                request: "remove Docker's overlay networks".to_owned(),
                why: why.to_string(),
            })?;
        }
    }
    Ok(())
}

/// A network's namespace has a name like `1-9l2kst63wz`; the others are load balancers. A container's has only an id.
fn is_of_overlay(name: &str) -> bool {
    let number = name.split_once('-').map(|(number, _)| number);
    number.is_some_and(|number| number.parse::<u32>().is_ok())
        || name.starts_with("lb_")
        || name == "ingress_sbox"
}

fn remove_namespace(pin: &Path) -> Result<(), Box<dyn std::error::Error>> {
    // The kernel deletes the devices of a dead namespace only after a delay.
    let delete_vxlans = || -> Result<(), NetlinkError> {
        let mut route = RouteSocket::open()?;
        let links = route.links()?;
        let mut vxlans = links.iter().filter(|link| link.kind == "vxlan");
        vxlans.try_for_each(|link| route.delete_link(&link.name))
    };
    if let Some(netns) = Netns::open(pin)? {
        netns.run(delete_vxlans)??;
    }
    Ok(Netns::unpin(pin)?)
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsFd as _;

    use skep_netlink::NetnsError;
    use skep_netlink::route::{LinkKind, NewLink, Vxlan};

    use super::*;

    #[test]
    fn the_number_of_a_network_that_dockerd_has_left_is_free_at_once() {
        let root = tempfile::tempdir().unwrap();
        let pin = |name: &str| root.path().join("netns").join(name);
        fs::create_dir(pin("")).unwrap();
        let names = ["0123456789ab", "1-9l2kst63wz", "lb_9l2kst63w"];
        let [host, overlay, _] = names.map(|name| {
            let made = Netns::create(&pin(name), || Ok::<_, NetnsError>(()));
            made.unwrap().0
        });
        let mut route = host.run(RouteSocket::open).unwrap().unwrap();
        let vxlan = |name| {
            let vxlan = Vxlan {
                vni: 4097,
                port: 4789,
                local: [192, 0, 2, 1].into(),
            };
            NewLink::new(name, LinkKind::Vxlan(vxlan))
        };
        let of_dockerd = NewLink {
            netns: Some(overlay.as_fd()),
            ..vxlan("vxlan0")
        };
        route.create_link(&of_dockerd).unwrap();
        let before = route.create_link(&vxlan("ours"));
        let removed = remove(root.path());
        let left = names.map(|name| pin(name).exists());
        names
            .iter()
            .for_each(|name| Netns::unpin(&pin(name)).unwrap());

        assert!(before.unwrap_err().exists());
        removed.unwrap();
        assert_eq!(left, [true, false, false]);
        route.create_link(&vxlan("ours")).unwrap();
    }
}
