//! Creates the network `bridge` and updates it when the daemon's flags change.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::SystemTime;

use skep_net::{Cidr, ExistingBridge};
use skep_objects::api::network as api;
use skep_objects::ids::new_hex_id;

use super::bridge_address::{Family, choose, covers};
use super::create::with_gateway;
use super::record::NetworkRecord;
use super::{Networks, pools, refused};
use crate::config::{DefaultBridge, EngineConfig};
use crate::error::{EngineError, Result};
use crate::record::RunState;
use crate::timestamp;

impl Networks {
    /// Creates the default bridge if it is missing, and re-creates it if the flags have changed. A failure
    /// affects its containers, not the daemon.
    pub(super) fn make_default_bridge(&self) {
        if let Err(error) = self.follow_flags() {
            tracing::error!(%error, "setting up the default bridge as configured failed");
        }
    }

    fn follow_flags(&self) -> Result<()> {
        let wanted = &self.0.config.default_bridge;
        let mut all = self.state().by_id.clone().into_values();
        let old = all.find(|network| network.is_default_bridge());
        // `--bridge none` disables the default network.
        if wanted.name == "none" {
            if let Some(old) = old {
                let path = self.0.dir.join(format!("{}.json", old.id));
                std::fs::remove_file(&path).map_err(EngineError::io("remove", path))?;
                self.state().by_id.remove(&old.id);
            }
            return Ok(());
        }
        let found = match self.found(wanted)? {
            None if old.is_none() => self.claim_docker0(wanted)?,
            found => found,
        };
        let flags = format!("{wanted:?}");
        let is_same = |old: &NetworkRecord| old.made_for == flags && is_at(old, found.as_ref());
        if old.as_deref().is_some_and(is_same) || self.has_containers(&old)? {
            return Ok(());
        }
        let record = NetworkRecord {
            made_for: flags,
            ..self.default_bridge(old.as_deref(), found.as_ref())?
        };
        record.save(&self.0.dir)?;
        self.state()
            .by_id
            .insert(record.id.clone(), Arc::new(record));
        Ok(())
    }

    /// Rejects a default bridge name that matches no bridge: it is a mistake, and would leave containers
    /// without connectivity. A bridge that this daemon created itself, as earlier releases did, is re-created
    /// after a reboot.
    pub(super) fn check_bridge_name(&self) -> Result<()> {
        let name = self.0.config.default_bridge.name.as_str();
        if name == "none" || name == DefaultBridge::default().name {
            return Ok(());
        }
        let is_own = self
            .state()
            .by_id
            .values()
            .any(|network| network.is_default_bridge() && network.bridge == name);
        let found = self.0.net.existing_bridge(name);
        let found = found.map_err(|error| refused("inspect the default bridge", &error))?;
        if let Some(found) = found.as_ref().filter(|it| !it.is_own) {
            return check_range_v6(&self.0.config.default_bridge, found);
        }
        if found.is_some() || is_own {
            return Ok(());
        }
        Err(EngineError::invalid(format!(
            "error creating default \"bridge\" network: bridge device with non default name {name} must be created manually"
        )))
    }

    /// The bridge that `--bridge` names, if it was created outside skep.
    fn found(&self, wanted: &DefaultBridge) -> Result<Option<ExistingBridge>> {
        if wanted.name == DefaultBridge::default().name {
            return Ok(None);
        }
        let found = self.0.net.existing_bridge(&wanted.name);
        let found = found.map_err(|error| refused("inspect the default bridge", &error))?;
        Ok(found.filter(|bridge| !bridge.is_own))
    }

    /// Takes over a `docker0` that the user has prepared for a fixed range. Any other one may be needed by a dockerd.
    fn claim_docker0(&self, wanted: &DefaultBridge) -> Result<Option<ExistingBridge>> {
        if wanted.name != DefaultBridge::default().name
            || wanted.range.is_none() && wanted.range_v6.is_none()
        {
            return Ok(None);
        }
        let failed = |error| refused("take over the default bridge", &error);
        let found = self.0.net.existing_bridge(&wanted.name).map_err(failed)?;
        let Some(found) = found.filter(|it| it.is_unused && !is_dockerd_running()) else {
            return Ok(None);
        };
        self.0.net.claim_bridge(&wanted.name).map_err(failed)?;
        Ok(Some(ExistingBridge {
            is_own: true,
            ..found
        }))
    }

    /// Whether containers run on the default bridge: it stays as it is, as with dockerd.
    fn has_containers(&self, old: &Option<Arc<NetworkRecord>>) -> Result<bool> {
        let Some(old) = old else { return Ok(false) };
        let bridge = self.0.net.existing_bridge(&old.bridge);
        let bridge = bridge.map_err(|error| refused("inspect the default bridge", &error))?;
        let joined = bridge.map(|bridge| bridge.endpoints).unwrap_or_default();
        let runs = !joined.is_empty()
            && live_endpoints(&self.0.config)?
                .iter()
                .any(|id| joined.contains(id));
        if runs {
            tracing::warn!(
                "there are running containers, updated network configuration will not take affect"
            );
        }
        Ok(runs)
    }

    /// The default bridge as the flags say, with the id and, where they say nothing, the subnets of
    /// the one before.
    fn default_bridge(
        &self,
        old: Option<&NetworkRecord>,
        found: Option<&ExistingBridge>,
    ) -> Result<NetworkRecord> {
        let wanted = &self.0.config.default_bridge;
        let mut ipam = vec![self.subnet(&Family::v4(wanted)?, old, found)?];
        if wanted.ipv6 {
            ipam.push(self.subnet(&Family::v6(wanted)?, old, found)?);
        }
        let bridge = match old {
            // Another engine may have had the usual name when this network was made.
            Some(old) if wanted.name == DefaultBridge::default().name => old.bridge.clone(),
            _ => wanted.name.clone(),
        };
        let publish = wanted.publish_address.map(|ip| ip.to_string());
        let mtu = if wanted.mtu == 0 { 1500 } else { wanted.mtu };
        let options = [
            ("bridge.default_bridge", "true".to_owned()),
            ("bridge.enable_icc", wanted.icc.to_string()),
            ("bridge.enable_ip_masquerade", wanted.masquerade.to_string()),
            (
                "bridge.host_binding_ipv4",
                publish.unwrap_or_else(|| "0.0.0.0".to_owned()),
            ),
            ("bridge.name", bridge.clone()),
            ("driver.mtu", mtu.to_string()),
        ]
        .map(|(key, value)| (format!("com.docker.network.{key}"), value));
        Ok(NetworkRecord {
            id: old.map_or_else(new_hex_id, |old| old.id.clone()),
            name: "bridge".to_owned(),
            created: old.map_or_else(
                || timestamp::text(SystemTime::now()),
                |old| old.created.clone(),
            ),
            driver: "bridge".to_owned(),
            enable_ipv6: wanted.ipv6,
            ipam: api::Ipam {
                driver: "default".to_owned(),
                options: None,
                config: Some(ipam),
            },
            options: Some(options.into_iter().collect()),
            bridge,
            ..NetworkRecord::default()
        })
    }

    fn subnet(
        &self,
        family: &Family,
        old: Option<&NetworkRecord>,
        found: Option<&ExistingBridge>,
    ) -> Result<api::IpamConfig> {
        let present = found.and_then(|it| family.address_of(it));
        let before = || choose(kept(old, family.is_v4).as_slice(), family.range, false);
        let config = match (family.address.or(present).or_else(before), family.range) {
            (Some(address), _) => of_gateway(&address),
            (None, Some(range)) => with_gateway(range),
            (None, None) if family.is_v4 => with_gateway(self.free_subnet(&self.subnets_taken())?),
            (None, None) => with_gateway(pools::choose_v6(
                &self.0.config.default_address_pools,
                &self.subnets_taken(),
            )?),
        };
        family.complete(config)
    }
}

/// Whether a dockerd runs in this network namespace.
fn is_dockerd_running() -> bool {
    let own = std::fs::read_link("/proc/thread-self/ns/net").ok();
    let mut processes = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    processes.any(|it| {
        std::fs::read(it.path().join("comm")).is_ok_and(|name| name == b"dockerd\n")
            && std::fs::read_link(it.path().join("ns/net")).ok() == own
    })
}

/// dockerd refuses such a range for IPv6, and ignores it for IPv4.
fn check_range_v6(wanted: &DefaultBridge, users: &ExistingBridge) -> Result<()> {
    let family = Family::v6(wanted)?;
    match family.address_of(users).zip(family.range) {
        Some((address, range)) if wanted.ipv6 && !covers(&address, &range) => {
            Err(EngineError::invalid(format!(
                "fixed-cidr-v6={range} is outside any subnet implied by addresses on the user-managed default bridge"
            )))
        }
        _ => Ok(()),
    }
}

/// Endpoints of the running containers, read at startup before the containers are fully loaded.
fn live_endpoints(config: &EngineConfig) -> Result<Vec<String>> {
    let root = config.data_root.join("containers");
    let bundles = config.exec_root.join("containers");
    let entries = match std::fs::read_dir(&root) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(EngineError::io("read", &root))?,
    };
    let mut out = Vec::new();
    for entry in entries.flatten() {
        let bundle = bundles.join(entry.file_name());
        let shim = skep_runtime::shim::ShimState::load(&bundle).ok().flatten();
        if shim.is_some_and(|shim| shim.is_alive()) {
            let state = RunState::load(&entry.path(), &bundle);
            let endpoints = state.endpoints.into_values();
            out.extend(endpoints.map(|endpoint| endpoint.endpoint_id));
        }
    }
    Ok(out)
}

/// The address that the bridge had before.
fn kept(old: Option<&NetworkRecord>, v4: bool) -> Option<Cidr> {
    let mut configs = old?.ipam.config.iter().flatten();
    let found = configs.find(|config| config.subnet.contains(':') != v4)?;
    let subnet: Cidr = found.subnet.parse().ok()?;
    let gateway = found
        .gateway
        .parse()
        .or_else(|_| with_gateway(subnet).gateway.parse());
    Some(Cidr::new(gateway.ok()?, subnet.prefix))
}

/// Whether an external bridge still matches the network: it has no address, or the network's
/// address is among its own.
fn is_at(network: &NetworkRecord, found: Option<&ExistingBridge>) -> bool {
    let Some(found) = found.filter(|found| !found.addresses.is_empty()) else {
        return true;
    };
    let gateways: Vec<IpAddr> = [true, false]
        .into_iter()
        .filter_map(|v4| kept(Some(network), v4))
        .map(|gateway| gateway.addr)
        .collect();
    let mut addresses = found.addresses.iter();
    addresses.any(|address| gateways.contains(&address.addr))
}

fn of_gateway(gateway: &Cidr) -> api::IpamConfig {
    api::IpamConfig {
        subnet: gateway.network().to_string(),
        gateway: gateway.addr.to_string(),
        ..api::IpamConfig::default()
    }
}
