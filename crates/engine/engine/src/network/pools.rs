//! Chooses subnets for networks that do not specify one.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;

use skep_net::{Cidr, ResolvConf};

use crate::config::AddressPool;
use crate::error::{EngineError, Result};

/// Docker's own: 172.17/16 to 172.31/16, then sixteen /20 of 192.168/16.
const DEFAULTS: [(&str, u8); 7] = [
    ("172.17.0.0/16", 16),
    ("172.18.0.0/16", 16),
    ("172.19.0.0/16", 16),
    ("172.20.0.0/14", 16),
    ("172.24.0.0/14", 16),
    ("172.28.0.0/14", 16),
    ("192.168.0.0/16", 20),
];

/// A subnet of the pools that overlaps none of `taken`.
pub(crate) fn choose(pools: &[AddressPool], taken: &[Cidr]) -> Result<Cidr> {
    let defaults;
    let pools = if pools.iter().any(|pool| !pool.base.contains(':')) {
        pools
    } else {
        defaults = DEFAULTS.map(|(base, size)| AddressPool {
            base: base.to_owned(),
            size,
        });
        &defaults
    };
    first_free(pools.iter().flat_map(subnets), taken)
}

fn first_free(mut candidates: impl Iterator<Item = Cidr>, taken: &[Cidr]) -> Result<Cidr> {
    let free = candidates.find(|subnet| !taken.iter().any(|other| other.overlaps(subnet)));
    free.ok_or_else(|| {
        EngineError::invalid("all predefined address pools have been fully subnetted")
    })
}

/// A subnet of the IPv6 pools that overlaps none of `taken`, or a random one if there is no such pool.
pub(crate) fn choose_v6(pools: &[AddressPool], taken: &[Cidr]) -> Result<Cidr> {
    let mut candidates = pools.iter().filter_map(subnets_v6).flatten().peekable();
    match candidates.peek() {
        Some(_) => first_free(candidates, taken),
        None => Ok(unique_local()),
    }
}

fn subnets_v6(pool: &AddressPool) -> Option<impl Iterator<Item = Cidr>> {
    let (base, size) = (pool.base.parse::<Cidr>().ok()?, pool.size);
    let IpAddr::V6(first) = base.network().addr else {
        return None;
    };
    let count = 1_u128 << size.checked_sub(base.prefix)?.min(16);
    let step = 1_u128.checked_shl(128_u32.checked_sub(size.into())?)?;
    Some(
        (0..count)
            .map(move |at| Cidr::new(Ipv6Addr::from(first.to_bits() + at * step).into(), size)),
    )
}

/// A unique local /64 made from random bits, as RFC 4193 asks.
fn unique_local() -> Cidr {
    let global: u64 = rand::random::<u64>() >> 24;
    let addr = (0xfd_u128 << 120) | (u128::from(global) << 80);
    Cidr::new(IpAddr::V6(Ipv6Addr::from(addr)), 64)
}

fn subnets(pool: &AddressPool) -> Vec<Cidr> {
    let Ok(base) = pool.base.parse::<Cidr>() else {
        return Vec::new();
    };
    let (IpAddr::V4(first), true) = (
        base.network().addr,
        pool.size >= base.prefix && pool.size <= 30,
    ) else {
        return Vec::new();
    };
    let count = 1_u32 << (pool.size - base.prefix).min(16);
    let step = 1_u64 << (32 - u32::from(pool.size));
    (0..u64::from(count))
        .filter_map(|i| u32::try_from(u64::from(u32::from(first)) + i * step).ok())
        .map(|ip| Cidr::new(IpAddr::V4(Ipv4Addr::from(ip)), pool.size))
        .collect()
}

/// The host's name servers. A subnet that overlaps them would break the host's name resolution.
pub(crate) fn name_servers() -> Vec<Cidr> {
    let servers = ResolvConf::behind_stub(Path::new("/")).nameservers;
    let servers = servers.into_iter().map(|server| server.address);
    servers.map(Cidr::host).collect()
}

/// The subnets that this host uses for itself, name servers included, as [`skep_objects::SUBNETS_LABEL`]
/// has them.
#[must_use]
pub fn host_subnets() -> String {
    let mut used = skep_net::outer_subnets().unwrap_or_default();
    let servers = name_servers().into_iter();
    let servers = servers.filter(|server| server.is_ipv4() && !server.addr.is_loopback());
    let servers = servers.filter(|server| !used.near.iter().any(|near| near.overlaps(server)));
    let servers: Vec<Cidr> = servers.collect();
    used.near.extend(servers);
    used.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subnets_come_in_order_and_skip_what_is_taken() {
        let mut taken: Vec<Cidr> = vec!["172.18.3.0/24".parse().unwrap()];
        let mut got = Vec::new();
        for _ in 0..16 {
            let subnet = choose(&[], &taken).unwrap();
            got.push(subnet.to_string());
            taken.push(subnet);
        }
        assert_eq!(
            got[..4],
            [
                "172.17.0.0/16",
                "172.19.0.0/16",
                "172.20.0.0/16",
                "172.21.0.0/16"
            ]
        );
        assert_eq!(got[14..], ["192.168.0.0/20", "192.168.16.0/20"]);
    }

    #[test]
    fn an_exhausted_pool_has_dockers_text() {
        let pools = [AddressPool {
            base: "10.9.0.0/24".into(),
            size: 24,
        }];
        let taken = ["10.9.0.0/24".parse().unwrap()];
        let error = choose(&pools, &taken).unwrap_err().to_string();
        assert_eq!(
            error,
            "all predefined address pools have been fully subnetted"
        );
    }
}
