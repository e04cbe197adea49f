//! Which registries may be contacted without verified TLS: `--insecure-registry`, as dockerd reads it.

use std::net::IpAddr;
use std::time::Duration;

const LOOPBACK_SUBNETS: [&str; 2] = ["127.0.0.0/8", "::1/128"];
/// For a name's addresses; without them it is in no subnet.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether `host[:port]` is listed literally, or is in a listed subnet; a name is matched by its
/// addresses.
pub(super) async fn is_insecure(host: &str, listed: &[String]) -> bool {
    if listed.iter().any(|entry| without_scheme(entry) == host) {
        return true;
    }
    let name = name_of(host);
    let addresses = match name.parse::<IpAddr>() {
        Ok(address) => vec![address],
        Err(_) => addresses_of(name).await,
    };
    let mut subnets = listed.iter().map(String::as_str).chain(LOOPBACK_SUBNETS);
    subnets.any(|subnet| {
        let subnet = without_scheme(subnet);
        addresses.iter().any(|address| contains(subnet, *address))
    })
}

/// Some write `http://registry:5000`, which means the same.
fn without_scheme(entry: &str) -> &str {
    let rest = entry.split_once("://").map_or(entry, |(_, rest)| rest);
    match entry == rest {
        true => entry,
        false => rest.trim_end_matches('/'),
    }
}

fn name_of(host: &str) -> &str {
    if let Some((address, _)) = host.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        return address;
    }
    host.split_once(':').map_or(host, |(name, _)| name)
}

async fn addresses_of(name: &str) -> Vec<IpAddr> {
    let found = tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((name, 0))).await;
    match found {
        Ok(Ok(addresses)) => addresses.map(|address| address.ip()).collect(),
        _ => Vec::new(),
    }
}

fn contains(subnet: &str, address: IpAddr) -> bool {
    let Some((base, bits)) = subnet.split_once('/') else {
        return false;
    };
    let (Ok(base), Ok(bits)) = (base.parse::<IpAddr>(), bits.parse::<u32>()) else {
        return false;
    };
    match (address, base) {
        (IpAddr::V4(address), IpAddr::V4(base)) if bits <= 32 => {
            let mask = u32::MAX.checked_shl(32 - bits).unwrap_or(0);
            u32::from(address) & mask == u32::from(base) & mask
        }
        (IpAddr::V6(address), IpAddr::V6(base)) if bits <= 128 => {
            let mask = u128::MAX.checked_shl(128 - bits).unwrap_or(0);
            u128::from(address) & mask == u128::from(base) & mask
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn registries_are_matched_as_dockerd_does() {
        let listed = [
            "10.1.0.0/16",
            "reg.example:5000",
            "192.0.2.9",
            "http://a.example:1/",
        ];
        let listed = listed.map(str::to_owned);
        for host in [
            "127.0.0.1:5000",
            "localhost:5000",
            "[::1]:5000",
            "10.1.2.3:80",
            "reg.example:5000",
            "192.0.2.9",
            "a.example:1",
        ] {
            assert!(is_insecure(host, &listed).await, "{host}");
        }
        // Without a port only the registry at the usual one is meant.
        for host in ["10.2.0.1:80", "192.0.2.9:5000", "[2001:db8::1]:443"] {
            assert!(!is_insecure(host, &listed).await, "{host}");
        }
    }
}
