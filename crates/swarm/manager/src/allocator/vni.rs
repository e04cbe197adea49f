//! VXLAN network identifiers, one for each IPv4 subnet of an overlay network.

use std::collections::BTreeSet;

/// The network option that lists VNIs, separated by commas.
pub const VXLAN_IDS: &str = "com.docker.network.driver.overlay.vxlanid_list";

/// The first VNI. As in dockerd, the ingress network gets it, and users' networks begin at 4097.
const FIRST_VNI: u32 = 4096;
const LAST_VNI: u32 = (1 << 24) - 1;

/// The VNIs that are taken.
#[derive(Debug, Clone)]
pub struct VniPool {
    used: BTreeSet<u32>,
    next: u32,
}

impl Default for VniPool {
    fn default() -> Self {
        Self {
            used: BTreeSet::new(),
            next: FIRST_VNI,
        }
    }
}

impl VniPool {
    /// Marks the VNI of a stored network as taken.
    pub fn take(&mut self, vni: u32) {
        self.used.insert(vni);
        if (self.next..LAST_VNI).contains(&vni) {
            self.next = vni + 1;
        }
    }

    /// Takes the VNI that a user asked for. Returns false if another network has it.
    pub fn claim(&mut self, vni: u32) -> bool {
        let is_free = !self.used.contains(&vni);
        if is_free {
            self.take(vni);
        }
        is_free
    }

    /// Takes the next free VNI in sequence.
    pub fn take_next(&mut self) -> Option<u32> {
        let vni = (self.next..=LAST_VNI)
            .chain(FIRST_VNI..self.next)
            .find(|vni| !self.used.contains(vni))?;
        self.used.insert(vni);
        self.next = if vni == LAST_VNI { FIRST_VNI } else { vni + 1 };
        Some(vni)
    }

    pub fn release(&mut self, vni: u32) {
        self.used.remove(&vni);
    }
}

/// The VNIs in the option's value.
pub fn parse_list(list: &str) -> impl Iterator<Item = u32> + '_ {
    list.split(',').filter_map(|vni| vni.trim().parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vnis_start_at_4096_and_follow_each_other() {
        let mut pool = VniPool::default();
        assert_eq!(pool.take_next(), Some(4096));
        pool.release(4096);
        assert_eq!(pool.take_next(), Some(4097));
        pool.take(9000);
        assert_eq!(pool.take_next(), Some(9001));
        pool.take(257);
        assert_eq!(pool.take_next(), Some(9002));
    }
}
