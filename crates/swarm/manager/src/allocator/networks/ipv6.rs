//! IPv6 subnets for networks whose spec has none.

use std::net::Ipv6Addr;

use skep_objects::swarmkit::{IpamConfig, ipam_config::AddressFamily};

/// An IPv6 subnet for local use ([RFC 4193](https://www.rfc-editor.org/rfc/rfc4193)). The same id
/// always gives the same subnet.
#[must_use]
pub fn local_v6(id: &str) -> IpamConfig {
    // FNV-1a. Ids are random, so any 56 bits of a mix of them are random enough.
    let mix = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    let hash = id.bytes().fold(0xcbf2_9ce4_8422_2325, mix);
    let prefix = (0xfd_u64 << 56) | (hash >> 8);
    let address = Ipv6Addr::from(u128::from(prefix) << 64);
    IpamConfig {
        family: AddressFamily::Ipv6.into(),
        subnet: format!("{address}/64"),
        ..IpamConfig::default()
    }
}

pub fn is_v6(config: &IpamConfig) -> bool {
    config.subnet.contains(':') || config.family() == AddressFamily::Ipv6
}
