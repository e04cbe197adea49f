//! A network's spec: its name, driver and address pools.

use std::net::IpAddr;

use prost::Message;
use skep_objects::swarmkit::{IpamConfig, IpamOptions, NetworkSpec};

use super::{Validation, annotations::validate_service_name, refuse};
use crate::allocator::VXLAN_IDS;
use crate::control::{error::ControlError, network::PREDEFINED_LABEL};
use crate::plugin_records::{NO_ADDRESSES, driver_plugin};

/// The largest network spec. Every task on the network has a copy.
const MAX_SPEC_BYTES: usize = 128 << 10;

/// Checks the whole spec.
pub fn validate_network_spec(spec: &NetworkSpec) -> Validation {
    let driver = spec.driver_config.as_ref();
    let driver = driver.map_or("", |driver| driver.name.as_str());
    if spec.ingress && !matches!(driver, "" | "overlay") {
        let text = "only overlay driver is currently supported for ingress network";
        return Err(ControlError::Unimplemented(text.to_owned()));
    }
    if spec.ingress && spec.attachable {
        return refuse("ingress network cannot be attachable");
    }
    validate_service_name(spec.annotations.as_ref())?;
    let mut labels = spec
        .annotations
        .iter()
        .flat_map(|notes| notes.labels.keys());
    if labels.any(|label| label == PREDEFINED_LABEL) {
        return Err(ControlError::NotAllowed(format!(
            "label {PREDEFINED_LABEL} is for internally created predefined networks and cannot be \
             applied by users"
        )));
    }
    let bytes = spec.encoded_len();
    if bytes > MAX_SPEC_BYTES {
        return refuse(format!(
            "network spec of {bytes} bytes is larger than {MAX_SPEC_BYTES} bytes"
        ));
    }
    if let Some(driver) = &spec.driver_config
        && driver.name.is_empty()
        && !driver.options.is_empty()
    {
        return refuse("driver name: cannot be empty");
    }
    let giver = spec.ipam.as_ref().and_then(|ipam| ipam.driver.as_ref());
    if giver.is_some_and(|giver| giver.name == NO_ADDRESSES) && driver_plugin(spec).is_none() {
        return refuse("IPAM driver null needs a network plugin that assigns the addresses");
    }
    validate_vnis(spec)?;
    validate_ipam(spec.ipam.as_ref())
}

/// Checks the requested VXLAN identifiers.
fn validate_vnis(spec: &NetworkSpec) -> Validation {
    let options = spec.driver_config.iter().map(|driver| &driver.options);
    let lists = options.filter_map(|options| options.get(VXLAN_IDS));
    for vni in lists.flat_map(|list| list.split(',')) {
        let number = vni.trim().parse::<u32>();
        if !number.is_ok_and(|number| (1..1 << 24).contains(&number)) {
            return refuse(format!("invalid VXLAN network identifier {vni:?}"));
        }
    }
    Ok(())
}

fn validate_ipam(ipam: Option<&IpamOptions>) -> Validation {
    let Some(ipam) = ipam else { return Ok(()) };
    ipam.configs.iter().try_for_each(validate_pool)
}

fn validate_pool(pool: &IpamConfig) -> Validation {
    let Some(subnet) = Prefix::parse(&pool.subnet) else {
        return refuse(format!(
            "ipam configuration: invalid subnet {}",
            pool.subnet
        ));
    };
    if !pool.range.is_empty() {
        let Some(range) = Prefix::parse(&pool.range) else {
            return refuse(format!("ipam configuration: invalid range {}", pool.range));
        };
        if !subnet.contains(range.address) {
            return refuse(format!(
                "ipam configuration: subnet {} does not contain range {}",
                pool.subnet, pool.range
            ));
        }
    }
    if !pool.gateway.is_empty() {
        let Ok(gateway) = pool.gateway.parse::<IpAddr>() else {
            return refuse(format!(
                "ipam configuration: invalid gateway {}",
                pool.gateway
            ));
        };
        if !subnet.contains(gateway) {
            return refuse(format!(
                "ipam configuration: subnet {} does not contain gateway {}",
                pool.subnet, pool.gateway
            ));
        }
    }
    Ok(())
}

/// An address with a prefix length.
struct Prefix {
    address: IpAddr,
    length: u32,
}

impl Prefix {
    fn parse(text: &str) -> Option<Self> {
        let (address, length) = text.split_once('/')?;
        let address: IpAddr = address.parse().ok()?;
        let length: u32 = length.parse().ok()?;
        let most = if address.is_ipv4() { 32 } else { 128 };
        (length <= most).then_some(Self { address, length })
    }

    fn contains(&self, other: IpAddr) -> bool {
        let (own, other, width) = match (self.address, other) {
            (IpAddr::V4(own), IpAddr::V4(other)) => {
                (u128::from(own.to_bits()), u128::from(other.to_bits()), 32)
            }
            (IpAddr::V6(own), IpAddr::V6(other)) => (own.to_bits(), other.to_bits(), 128),
            _ => return false,
        };
        let host_bits = width - self.length;
        own.checked_shr(host_bits).unwrap_or(0) == other.checked_shr(host_bits).unwrap_or(0)
    }
}
