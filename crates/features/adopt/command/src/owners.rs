//! [`Owners`]: maps file owners between the engines. With `userns-remap` dockerd stores files with the host's ids, and
//! skep with the container's.

use std::borrow::Cow;

use skep_image::archive::{IdRange, OwnerMap};
use skep_image::tree::file::IdMapping;

/// The owner for ids that have no mapping.
const NOBODY: (u32, u32) = (65534, 65534);
/// The extended attribute for file capabilities.
const CAPABILITY: &[u8] = b"security.capability";
/// Bytes of that; with a namespace, the id of its root follows.
const CAPABILITY_BYTES: usize = 20;
const REVISION_PLAIN: u8 = 2;
const REVISION_OF_NAMESPACE: u8 = 3;
const ACCESS_LISTS: &[u8] = b"system.posix_acl_";
/// Tags of entries that have an id: of a user, of a group.
const WITH_ID: [u16; 2] = [0x02, 0x08];

/// What becomes of owners when a file is copied.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) enum Owners<'m> {
    #[default]
    Same,
    /// From the host's ids to those that the container knows.
    Inward(&'m OwnerMap),
    Outward(&'m OwnerMap),
}

impl Owners<'_> {
    pub fn of(self, ids: (u32, u32)) -> (u32, u32) {
        match self {
            Self::Same => ids,
            Self::Inward(map) => map.inward(ids),
            Self::Outward(map) => {
                let known = map.outward(ids).or_else(|_| map.outward(NOBODY));
                known.unwrap_or(ids)
            }
        }
    }

    /// The value of an extended attribute. Capabilities and access lists have ids in them.
    pub fn attribute<'v>(self, name: &[u8], value: &'v [u8]) -> Cow<'v, [u8]> {
        if matches!(self, Self::Same) {
            value.into()
        } else if name == CAPABILITY {
            self.capability(value)
        } else if name.starts_with(ACCESS_LISTS) {
            self.access_list(value).into()
        } else {
            value.into()
        }
    }

    /// File capabilities apply to the root of a user namespace, by default the host's.
    fn capability<'v>(self, value: &'v [u8]) -> Cow<'v, [u8]> {
        let Some(plain) = value.get(..CAPABILITY_BYTES) else {
            return value.into();
        };
        let mut changed = plain.to_vec();
        // Its first number is little endian, with the revision on top.
        match self {
            Self::Same => return value.into(),
            Self::Inward(_) => changed[3] = REVISION_PLAIN,
            Self::Outward(_) => {
                changed[3] = REVISION_OF_NAMESPACE;
                changed.extend(self.of((0, 0)).0.to_le_bytes());
            }
        }
        changed.into()
    }

    /// A version, and entries of a tag, permissions and an id.
    fn access_list(self, value: &[u8]) -> Vec<u8> {
        let mut list = value.to_vec();
        for entry in list.get_mut(4..).unwrap_or_default().as_chunks_mut::<8>().0 {
            let tag = u16::from_le_bytes([entry[0], entry[1]]);
            if !WITH_ID.contains(&tag) {
                continue;
            }
            let id = u32::from_le_bytes([entry[4], entry[5], entry[6], entry[7]]);
            let (user, group) = self.of((id, id));
            let id = if tag == WITH_ID[0] { user } else { group };
            entry[4..].copy_from_slice(&id.to_le_bytes());
        }
        list
    }
}

impl IdMapping for Owners<'_> {
    fn owner(&self, ids: (u32, u32)) -> (u32, u32) {
        self.of(ids)
    }

    fn xattr<'v>(&self, name: &[u8], value: &'v [u8]) -> Cow<'v, [u8]> {
        self.attribute(name, value)
    }
}

/// The ids of dockerd's containers, from the host's `subuid` and `subgid`. It names its data root after their root's:
/// `100000.100000`.
pub(crate) fn of_data_root(name: &str, subuid: &str, subgid: &str) -> Option<OwnerMap> {
    let (uid, gid) = name.split_once('.')?;
    Some(OwnerMap {
        uids: ranges(subuid, uid.parse().ok()?)?,
        gids: ranges(subgid, gid.parse().ok()?)?,
    })
}

/// All ranges of the user whose range begins with `first`, concatenated.
fn ranges(text: &str, first: u32) -> Option<Vec<IdRange>> {
    let lines = text.lines().filter_map(|line| {
        let mut fields = line.trim().split(':');
        let owner = fields.next()?;
        let mut number = || fields.next()?.parse::<u32>().ok();
        Some((owner, number()?, number()?))
    });
    let lines: Vec<(&str, u32, u32)> = lines.collect();
    let owner = lines.iter().find(|(_, outside, _)| *outside == first)?.0;
    let mut own: Vec<_> = lines.iter().filter(|line| line.0 == owner).collect();
    if own.first()?.1 != first {
        // Older daemons sort them.
        own.sort_by_key(|line| line.1);
    }
    let mut inside = 0_u32;
    let mut ranges = Vec::new();
    for (_, outside, count) in own {
        ranges.push(IdRange {
            inside,
            outside: *outside,
            count: *count,
        });
        inside = inside.checked_add(*count)?;
    }
    Some(ranges)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SUBIDS: &str =
        "me:100000:65536\ndockremap:400000:1000\nother:1:x\ndockremap:300000:65536\n";

    fn map() -> OwnerMap {
        of_data_root("300000.300000", SUBIDS, SUBIDS).unwrap()
    }

    #[test]
    fn ids_go_there_and_come_back() {
        let map = map();
        for (outside, inside) in [
            ((300_000, 300_033), (0, 33)),
            ((400_001, 300_000), (65_537, 0)),
        ] {
            assert_eq!(Owners::Inward(&map).of(outside), inside);
            assert_eq!(Owners::Outward(&map).of(inside), outside);
        }
        assert_eq!(Owners::Inward(&map).of((0, 0)), NOBODY);
        assert_eq!(Owners::Outward(&map).of((99_999, 0)), (365_534, 365_534));
        assert!(of_data_root("docker", SUBIDS, SUBIDS).is_none());
        assert!(of_data_root("5.5", SUBIDS, SUBIDS).is_none());
    }

    #[test]
    fn capabilities_and_access_lists_are_for_the_same_users() {
        let map = map();
        let (inward, outward) = (Owners::Inward(&map), Owners::Outward(&map));
        let mut plain = vec![1, 0, 0, 2];
        plain.resize(CAPABILITY_BYTES, 7);
        let of_namespace = outward.attribute(CAPABILITY, &plain);
        assert_eq!(of_namespace.len(), 24);
        assert_eq!(of_namespace[20..], 300_000_u32.to_le_bytes());
        assert_eq!(*inward.attribute(CAPABILITY, &of_namespace), plain);

        let mut list = vec![2, 0, 0, 0];
        for (tag, id) in [(1_u8, u32::MAX), (2, 300_005), (8, 300_006)] {
            list.extend([tag, 0, 7, 0]);
            list.extend(id.to_le_bytes());
        }
        let name = b"system.posix_acl_access";
        let inside = inward.attribute(name, &list);
        assert_eq!(inside[8..12], [0xff; 4]);
        assert_eq!((inside[16], inside[24]), (5, 6));
        assert_eq!(*outward.attribute(name, &inside), list);
        assert_eq!(*inward.attribute(b"user.x", b"300000"), *b"300000");
    }
}
