//! File owners and groups. With user namespaces (`userns-remap`), backups store the containers' ids, so they can be
//! restored on any host.

use serde::{Deserialize, Serialize};

/// The overflow id, which the kernel shows in a container for unmapped ids.
const NOBODY: u32 = 65_534;

/// `count` ids from `inside` on, which are those from `outside` on for the host.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct IdRange {
    pub inside: u32,
    pub outside: u32,
    pub count: u32,
}

/// How containers' ids differ from the host's. No ranges: they do not.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct IdMap {
    pub uids: Vec<IdRange>,
    pub gids: Vec<IdRange>,
}

impl IdMap {
    pub(crate) fn inward(&self, (uid, gid): (u32, u32)) -> (u32, u32) {
        let find = |ranges: &[IdRange], id| find(ranges, id, |range| (range.outside, range.inside));
        (find(&self.uids, uid), find(&self.gids, gid))
    }

    pub(crate) fn outward(&self, (uid, gid): (u32, u32)) -> (u32, u32) {
        let find = |ranges: &[IdRange], id| find(ranges, id, |range| (range.inside, range.outside));
        (find(&self.uids, uid), find(&self.gids, gid))
    }
}

fn find(ranges: &[IdRange], id: u32, ends: impl Fn(&IdRange) -> (u32, u32)) -> u32 {
    if ranges.is_empty() {
        return id;
    }
    let found = ranges.iter().find_map(|range| {
        let (from, to) = ends(range);
        let at = id.checked_sub(from).filter(|at| *at < range.count)?;
        to.checked_add(at)
    });
    found.unwrap_or(NOBODY)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_those_of_containers() {
        let range = |inside, outside, count| IdRange {
            inside,
            outside,
            count,
        };
        let ranges = vec![range(0, 100_000, 1000), range(1000, 500_000, 10)];
        let map = IdMap {
            uids: ranges.clone(),
            gids: ranges,
        };
        assert_eq!(map.inward((100_005, 500_001)), (5, 1001));
        assert_eq!(map.outward((5, 1001)), (100_005, 500_001));
        assert_eq!(map.inward((0, 101_000)), (NOBODY, NOBODY));
        assert_eq!(IdMap::default().inward((7, 8)), (7, 8));
    }
}
