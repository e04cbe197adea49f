//! Probes the kernel for features that a swarm needs, because its version says little about how it was built.

use rustix::io::Errno;
use skep_netlink::nft::{Chain, Family, Hook, NftSocket, Table, Transaction};
use skep_netlink::xfrm::XfrmSocket;
use skep_netlink::{NetlinkError, Netns};

/// Whether it can encrypt as dockerd does.
pub(super) fn can_encrypt() -> bool {
    matches!(XfrmSocket::open(0), Ok(Some(_)))
}

/// Whether it lacks the egress hook that the routing mesh needs for replies. False if the probe cannot run.
pub(super) fn lacks_mesh() -> bool {
    let refused = Netns::run_in_new(hook_egress).ok().and_then(Result::err);
    refused.is_some_and(|error| error.is(Errno::OPNOTSUPP.raw_os_error()))
}

fn hook_egress() -> Result<(), NetlinkError> {
    let table = Table::new(Family::Netdev, "skep-probe");
    let mut tx = Transaction::new();
    tx.add_table(&table);
    tx.set_chain(&table, &Chain::base("egress", Hook::egress("lo")), []);
    NftSocket::open()?.commit(tx)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kernel_that_runs_the_mesh_takes_the_hook() {
        assert!(!lacks_mesh());
        Netns::run_in_new(hook_egress).unwrap().unwrap();
    }
}
