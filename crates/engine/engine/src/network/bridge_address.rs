//! Chooses the default bridge's address from those that its device has, and from `--fixed-cidr` or `--fixed-cidr-v6`.

use std::net::IpAddr;

use skep_net::{Cidr, ExistingBridge};
use skep_objects::api::network::IpamConfig;

use crate::config::DefaultBridge;
use crate::error::{EngineError, Result};

/// The flags of the default bridge for one address family.
pub(super) struct Family {
    pub is_v4: bool,
    pub address: Option<Cidr>,
    pub range: Option<Cidr>,
    gateway: Option<IpAddr>,
}

impl Family {
    pub fn v4(flags: &DefaultBridge) -> Result<Self> {
        Self::new(true, [&flags.address, &flags.range], flags.gateway)
    }

    pub fn v6(flags: &DefaultBridge) -> Result<Self> {
        Self::new(
            false,
            [&flags.address_v6, &flags.range_v6],
            flags.gateway_v6,
        )
    }

    fn new(is_v4: bool, texts: [&Option<String>; 2], gateway: Option<IpAddr>) -> Result<Self> {
        let [address, range] = texts.map(|it| it.as_deref().map(parse).transpose());
        Ok(Self {
            is_v4,
            address: address?,
            range: range?.map(|it| it.network()),
            gateway,
        })
    }

    /// The address of a bridge to use. A link-local one counts only if the range asks for it.
    pub fn address_of(&self, bridge: &ExistingBridge) -> Option<Cidr> {
        let link_local = bridge
            .link_local
            .iter()
            .filter(|it| self.range.is_some_and(|range| range.overlaps(it)));
        let all = bridge.addresses.iter().chain(link_local).copied();
        let all: Vec<Cidr> = all.filter(|it| it.is_ipv4() == self.is_v4).collect();
        choose(&all, self.range, !bridge.is_own)
    }

    /// Adds the range of the containers' addresses, and their gateway.
    pub fn complete(&self, mut config: IpamConfig) -> Result<IpamConfig> {
        let subnet = parse(&config.subnet)?;
        match self.range {
            Some(range) if covers(&subnet, &range) => config.ip_range = range.to_string(),
            Some(range) => {
                let reason = format!("{range} is not within {subnet}");
                tracing::warn!(
                    reason,
                    "fixed-cidr is ignored: containers get addresses of the default bridge's whole subnet"
                );
            }
            None => {}
        }
        let (flag, name) = match self.is_v4 {
            true => ("default-gateway", "DefaultGatewayIPv4"),
            false => ("default-gateway-v6", "DefaultGatewayIPv6"),
        };
        if let Some(gateway) = self.gateway {
            if !subnet.contains(gateway) {
                return Err(EngineError::invalid(format!(
                    "--{flag} {gateway} is not within the bridge's subnet {subnet}"
                )));
            }
            config.aux_address = Some([(name.to_owned(), gateway.to_string())].into());
        }
        Ok(config)
    }
}

fn parse(text: &str) -> Result<Cidr> {
    text.parse()
        .map_err(|_| EngineError::invalid(format!("invalid CIDR address: {text}")))
}

/// Whether all of `range` is in the subnet of `address`.
pub(super) fn covers(address: &Cidr, range: &Cidr) -> bool {
    address.contains(range.addr) && address.prefix <= range.prefix
}

/// The address with its subnet's prefix, or `None` if a new one is needed. The subnet of a bridge that the user manages is
/// never changed, so it may not cover the range.
pub(super) fn choose(addresses: &[Cidr], range: Option<Cidr>, is_users: bool) -> Option<Cidr> {
    let first = addresses.first().copied();
    let Some(range) = range else { return first };
    if let Some(covering) = addresses.iter().find(|it| covers(it, &range)) {
        return Some(*covering);
    }
    let inside = addresses.iter().find(|it| range.contains(it.addr));
    match is_users {
        true => inside.copied().or(first),
        false => inside.map(|it| Cidr::new(it.addr, range.prefix)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The subnets are those that dockerd 28.5 chose.
    #[test]
    fn the_subnet_is_dockerds() {
        for (addresses, range, of_docker0, of_users) in [
            ("10.1.1.9/20", "", "10.1.1.9/20", "10.1.1.9/20"),
            ("10.1.1.9/20", "10.1.2.0/24", "10.1.1.9/20", "10.1.1.9/20"),
            (
                "10.5.0.1/24 10.1.1.9/20",
                "10.1.1.0/24",
                "10.1.1.9/20",
                "10.1.1.9/20",
            ),
            ("10.1.1.9/24", "10.2.0.0/24", "", "10.1.1.9/24"),
            ("fd01::9/64", "fd01::/56", "fd01::9/56", "fd01::9/64"),
            ("", "fd02::/64", "", ""),
        ] {
            let all: Vec<Cidr> = addresses
                .split(' ')
                .filter_map(|it| it.parse().ok())
                .collect();
            let chosen = [false, true].map(|it| choose(&all, range.parse().ok(), it));
            assert_eq!(
                chosen,
                [of_docker0, of_users].map(|it| it.parse().ok()),
                "{addresses} {range}"
            );
        }
    }
}
