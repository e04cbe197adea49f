//! File modes in Go's format: the permission bits match the kernel's, all other bits are in different positions.

const DIR: u32 = 1 << 31;
const SYMLINK: u32 = 1 << 27;
const DEVICE: u32 = 1 << 26;
const PIPE: u32 = 1 << 25;
const SOCKET: u32 = 1 << 24;
const SETUID: u32 = 1 << 23;
const SETGID: u32 = 1 << 22;
const CHAR_DEVICE: u32 = 1 << 21;
const STICKY: u32 = 1 << 20;
const IRREGULAR: u32 = 1 << 19;

/// Maps the kernel's permission bits to Go's.
const PERMISSIONS: [(u32, u32); 3] = [(0o4000, SETUID), (0o2000, SETGID), (0o1000, STICKY)];
/// Maps the kernel's file types to Go's bits.
const TYPES: [(u32, u32); 7] = [
    (0o100_000, 0),
    (0o040_000, DIR),
    (0o120_000, SYMLINK),
    (0o060_000, DEVICE),
    (0o020_000, DEVICE | CHAR_DEVICE),
    (0o010_000, PIPE),
    (0o140_000, SOCKET),
];

/// The whole mode of the kernel, with the type.
#[must_use]
pub fn to_go(mode: u32) -> u32 {
    let kind = TYPES.iter().find(|(kernel, _)| mode & 0o170_000 == *kernel);
    let bits = PERMISSIONS.iter().filter(|(kernel, _)| mode & kernel != 0);
    bits.fold(
        kind.map_or(0, |kind| kind.1) | (mode & 0o777),
        |all, bit| all | bit.1,
    )
}

/// The kernel's file type; `None` for a type that the kernel does not have.
#[must_use]
pub fn kind(go: u32) -> Option<u32> {
    let bits = go & (DIR | SYMLINK | DEVICE | PIPE | SOCKET | CHAR_DEVICE | IRREGULAR);
    TYPES.iter().find(|kind| kind.1 == bits).map(|kind| kind.0)
}

/// What `chmod` takes.
#[must_use]
pub fn permissions(go: u32) -> u32 {
    let bits = PERMISSIONS.iter().filter(|(_, bit)| go & bit != 0);
    bits.fold(go & 0o777, |all, bit| all | bit.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modes_are_those_of_go() {
        assert_eq!(to_go(0o100_644), 0o644);
        assert_eq!(to_go(0o041_777), DIR | STICKY | 0o777);
        assert_eq!(to_go(0o104_755), SETUID | 0o755);
        assert_eq!(to_go(0o020_600), DEVICE | CHAR_DEVICE | 0o600);
        assert_eq!(permissions(to_go(0o106_711)), 0o6711);
        assert_eq!(kind(to_go(0o020_600)), Some(0o020_000));
        assert_eq!(kind(IRREGULAR), None);
    }
}
