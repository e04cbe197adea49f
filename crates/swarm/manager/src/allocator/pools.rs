//! Default address pools. A network without a subnet of its own gets the next free block.

use super::cidr::Cidr;
use super::host_subnets::HostSubnets;

/// The pool of a cluster that sets none.
const DEFAULT_POOL: &str = "10.0.0.0/8";
/// Prefix length of the blocks of that pool.
const DEFAULT_SUBNET_SIZE: u8 = 24;

/// The pools, and the blocks that networks hold in them or outside them.
#[derive(Debug, Clone)]
pub struct Pools {
    pools: Vec<Cidr>,
    size: u8,
    taken: Vec<(String, Cidr)>,
    avoided: HostSubnets,
}

impl Pools {
    /// Creates the cluster's pools. Pools that cannot be parsed are left out.
    #[must_use]
    pub fn new(pools: &[String], size: u32) -> Self {
        let mut pools: Vec<Cidr> = pools.iter().filter_map(|pool| pool.parse().ok()).collect();
        if pools.is_empty() {
            pools.extend(DEFAULT_POOL.parse::<Cidr>());
        }
        let size = u8::try_from(size)
            .ok()
            .filter(|size| *size > 0)
            .unwrap_or(DEFAULT_SUBNET_SIZE);
        Self {
            pools,
            size,
            taken: Vec::new(),
            avoided: HostSubnets::default(),
        }
    }

    /// Replaces the pools, keeping what is taken.
    pub fn configure(&mut self, pools: &[String], size: u32) {
        let Self { pools, size, .. } = Self::new(pools, size);
        self.pools = pools;
        self.size = size;
    }

    /// Sets the subnets that are taken last.
    pub fn avoid(&mut self, used: HostSubnets) {
        self.avoided = used;
    }

    /// Registers a network's block. Returns false if it overlaps with another network's.
    pub fn take(&mut self, network: &str, block: Cidr) -> bool {
        let free = self
            .taken
            .iter()
            .all(|(holder, taken)| holder == network || !taken.overlaps(&block));
        self.taken.push((network.to_owned(), block.network()));
        free
    }

    /// Whether a block is free of other networks.
    #[must_use]
    pub fn is_free(&self, block: &Cidr) -> bool {
        self.taken.iter().all(|(_, taken)| !taken.overlaps(block))
    }

    /// The first free block of those that conflict least with the nodes.
    pub fn take_next(&mut self, network: &str) -> Option<Cidr> {
        let size = self.size;
        let find = |conflict_level| {
            let mut blocks = self.pools.iter().flat_map(|pool| pool.split(size));
            blocks.find(|block| {
                self.avoided.conflict_level(block) <= conflict_level && self.is_free(block)
            })
        };
        let block = find(0).or_else(|| find(1)).or_else(|| find(2))?;
        self.taken.push((network.to_owned(), block));
        Some(block)
    }

    /// The last free block with this prefix length, or else a smaller one. Sites tend to use the start of a private
    /// range. It is never a subnet that a node is in.
    pub fn take_last(&mut self, network: &str, prefix: u8) -> Option<Cidr> {
        let find = |conflict_level| {
            (prefix..=self.size.max(prefix)).find_map(|prefix| {
                let blocks = self.pools.iter().flat_map(|pool| pool.split(prefix));
                let blocks: Vec<Cidr> = blocks.filter(|block| !block.is_v6()).collect();
                blocks.into_iter().rfind(|block| {
                    self.avoided.conflict_level(block) <= conflict_level && self.is_free(block)
                })
            })
        };
        let block = find(0).or_else(|| find(1))?;
        self.taken.push((network.to_owned(), block));
        Some(block)
    }

    /// Gives back all blocks of a network.
    pub fn release(&mut self, network: &str) {
        self.taken.retain(|(holder, _)| holder != network);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_come_from_ten_in_slash_24_by_default() {
        let mut pools = Pools::new(&[], 0);
        assert_eq!(
            pools.take_next("ingress").unwrap().to_string(),
            "10.0.0.0/24"
        );
        assert!(pools.take("mine", "10.0.1.128/25".parse().unwrap()));
        assert_eq!(pools.take_next("other").unwrap().to_string(), "10.0.2.0/24");
        pools.release("ingress");
        assert_eq!(pools.take_next("again").unwrap().to_string(), "10.0.0.0/24");
    }

    #[test]
    fn what_nodes_use_is_taken_last() {
        let mut pools = Pools::new(&["10.0.0.0/22".into()], 24);
        pools.avoid(HostSubnets::parse("10.0.0.0/24 via 10.0.1.0/24"));
        let next = |_| pools.take_next("n").unwrap().to_string();
        let blocks: Vec<_> = (0..4).map(next).collect();
        assert_eq!(
            blocks,
            ["10.0.2.0/24", "10.0.3.0/24", "10.0.1.0/24", "10.0.0.0/24"]
        );
    }

    #[test]
    fn pools_run_out_one_after_the_other() {
        let mut pools = Pools::new(&["10.5.0.0/24".into(), "10.9.0.0/25".into()], 25);
        let blocks: Vec<_> = std::iter::from_fn(|| pools.take_next("n"))
            .map(|block| block.to_string())
            .collect();
        assert_eq!(blocks, ["10.5.0.0/25", "10.5.0.128/25", "10.9.0.0/25"]);
    }

    #[test]
    fn added_blocks_come_from_the_end_and_shrink_to_fit() {
        let mut pools = Pools::new(&["10.0.0.0/21".into()], 24);
        pools.avoid(HostSubnets::parse("10.0.3.0/24"));
        assert!(pools.take("n", "10.0.0.0/24".parse().unwrap()));
        let blocks = std::iter::from_fn(|| pools.take_last("n", 22));
        let blocks: Vec<_> = blocks.map(|block| block.to_string()).collect();
        assert_eq!(blocks, ["10.0.4.0/22", "10.0.2.0/24", "10.0.1.0/24"]);
    }

    #[test]
    fn overlapping_blocks_are_noticed() {
        let mut pools = Pools::new(&[], 0);
        assert!(pools.take("a", "10.0.0.0/16".parse().unwrap()));
        assert!(!pools.take("b", "10.0.9.0/24".parse().unwrap()));
    }
}
