//! File ownership for containers in a user namespace: their id 0 is a different user on the host.

use std::io;

use serde::{Deserialize, Serialize};

/// A contiguous range of mapped ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdRange {
    /// The first one in the container.
    pub inside: u32,
    /// The first one on the host.
    pub outside: u32,
    pub count: u32,
}

/// The mapping from a container's ids to the host's.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnerMap {
    /// Of users.
    pub uids: Vec<IdRange>,
    /// Of groups.
    pub gids: Vec<IdRange>,
}

/// The overflow id, which the kernel shows for an unmapped id.
const NOBODY: u32 = 65534;

impl OwnerMap {
    /// User and group of the host that a container's are.
    ///
    /// # Errors
    /// The container has no such ids.
    pub fn outward(&self, (uid, gid): (u32, u32)) -> io::Result<(u32, u32)> {
        let find = |ranges: &[IdRange], id: u32| {
            let of = |range: &IdRange| {
                let offset = id.checked_sub(range.inside)?;
                (offset < range.count).then(|| range.outside + offset)
            };
            let why = || format!("Container ID {id} cannot be mapped to a host ID");
            ranges
                .iter()
                .find_map(of)
                .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, why()))
        };
        Ok((find(&self.uids, uid)?, find(&self.gids, gid)?))
    }

    /// User and group of a container that the host's are.
    #[must_use]
    pub fn inward(&self, (uid, gid): (u32, u32)) -> (u32, u32) {
        let find = |ranges: &[IdRange], id: u32| {
            let of = |range: &IdRange| {
                let offset = id.checked_sub(range.outside)?;
                (offset < range.count).then(|| range.inside + offset)
            };
            ranges.iter().find_map(of).unwrap_or(NOBODY)
        };
        (find(&self.uids, uid), find(&self.gids, gid))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_mapped_there_and_back() {
        let range = |inside, outside, count| IdRange {
            inside,
            outside,
            count,
        };
        let map = OwnerMap {
            uids: vec![range(0, 100_000, 1000), range(1000, 300_000, 10)],
            gids: vec![range(0, 200_000, 65_536)],
        };
        for (inside, outside) in [
            ((0, 0), (100_000, 200_000)),
            ((1009, 5), (300_009, 200_005)),
        ] {
            assert_eq!(map.outward(inside).expect("mapped"), outside);
            assert_eq!(map.inward(outside), inside);
        }
        assert!(map.outward((1010, 0)).is_err());
        assert_eq!(map.inward((0, 0)), (NOBODY, NOBODY));
    }
}
