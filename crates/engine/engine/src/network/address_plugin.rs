//! Networks whose addresses a plugin assigns (`--ipam-driver`).
//!
//! `<data root>/networks/<id>.addresses` has those that containers got. So a crash loses none of them to the plugin: it
//! gets back whatever no container has.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use skep_net::{Cidr, Mac};
use skep_objects::api::network::{EndpointIpamConfig, IpamConfig};
use skep_plugin::PluginError;
use skep_plugin::ipam::{AddressFor, GATEWAY, IpamDriver, PoolRequest};

use super::addresses::Addresses;
use super::plugin::failed;
use super::record::Subnet;
use super::{NetworkRecord, Networks, options};
use crate::disk::{load_json, save_json};
use crate::error::{EngineError, Result};

const JOIN: &str = "failed to set up container networking: join network";

/// The addresses that a plugin has allocated in one network. Locked during allocation and release.
#[derive(Debug)]
pub(super) struct GivenAddresses {
    file: PathBuf,
    addresses: tokio::sync::Mutex<BTreeSet<IpAddr>>,
}

impl Networks {
    /// Asks a plugin for the pools of a new network. It chooses whatever was not specified.
    pub(super) async fn request_pools(&self, record: &mut NetworkRecord) -> Result<()> {
        let driver = IpamDriver::get(&self.0.plugins, &record.ipam.driver).await;
        let driver = driver.map_err(failed("create network", record))?;
        driver.name().clone_into(&mut record.ipam.driver);
        let requested = self.request_each_pool(&driver, record).await;
        if requested.is_err() {
            self.release_pools(record).await;
        }
        requested
    }

    async fn request_each_pool(
        &self,
        driver: &IpamDriver,
        record: &mut NetworkRecord,
    ) -> Result<()> {
        let fail = failed("create network", record);
        record.address_space = driver.local_space().await.map_err(fail)?;
        let mut wanted = record.ipam.config.take().unwrap_or_default();
        wanted.retain(|config| *config != IpamConfig::default());
        let mut wanted: Vec<_> = wanted
            .into_iter()
            .map(|config| (config.subnet.contains(':'), config))
            .collect();
        for (is_v6, is_on) in [(false, !record.no_ipv4), (true, record.enable_ipv6)] {
            if is_on && !wanted.iter().any(|(v6, _)| *v6 == is_v6) {
                wanted.push((is_v6, IpamConfig::default()));
            }
        }
        for (is_v6, config) in wanted {
            self.request_pool(driver, record, is_v6, config).await?;
        }
        Ok(())
    }

    /// Requests one pool and its reserved addresses. The record holds exactly what the plugin allocated, even
    /// after a failure.
    async fn request_pool(
        &self,
        driver: &IpamDriver,
        record: &mut NetworkRecord,
        is_v6: bool,
        mut config: IpamConfig,
    ) -> Result<()> {
        let request = PoolRequest {
            address_space: record.address_space.clone(),
            pool: config.subnet.clone(),
            sub_pool: config.ip_range.clone(),
            options: record.ipam.options.clone().unwrap_or_default(),
            v6: is_v6,
        };
        let fail = || failed("create network", record);
        let pool = driver.request_pool(&request).await.map_err(fail())?;
        let bad = |_| {
            driver.nonsense(
                "RequestPool",
                &format!("{:?} is not a valid subnet", pool.pool),
            )
        };
        let subnet = pool.pool.parse::<Cidr>().map_err(bad).map_err(fail())?;
        let subnet = subnet.network();
        if config.subnet.is_empty() {
            record.chosen_subnets.push(subnet.to_string());
        }
        config.subnet = subnet.to_string();
        let others = config.aux_address.take().unwrap_or_default();
        let gateway = address(&without_prefix(&config.gateway), "gateway")?;
        config.gateway.clear();
        let pools = &mut record.address_pools;
        pools.insert(config.subnet.clone(), pool.id.clone());
        self.refuse_overlap(driver, record, subnet)?;

        let has_router = options::has_routers(record)?[usize::from(is_v6)];
        match pool.data.get(GATEWAY) {
            Some(told) if gateway.is_none() => config.gateway = without_prefix(told),
            _ if gateway.is_some() || has_router => {
                let given = driver.request_address(&pool.id, gateway, AddressFor::Gateway);
                let given = given.await.map_err(failed("create network", record))?;
                config.gateway = without_prefix(&given);
            }
            _ => {}
        }
        let configs = record.ipam.config.get_or_insert_default();
        configs.push(config);
        for (name, text) in others {
            let ip = address(&text, "auxiliary address")?;
            let given = driver.request_address(&pool.id, ip, AddressFor::Reserve);
            given.await.map_err(failed("create network", record))?;
            let config = record.ipam.config.iter_mut().flatten().last();
            let own = config.map(|config| config.aux_address.get_or_insert_default());
            own.map(|own| own.insert(name, text));
        }
        Ok(())
    }

    /// A plugin may have one subnet in several places. Two bridges of a host cannot.
    fn refuse_overlap(
        &self,
        driver: &IpamDriver,
        record: &NetworkRecord,
        subnet: Cidr,
    ) -> Result<()> {
        let taken = self.subnets_taken();
        match record.driver == "bridge" && taken.iter().any(|other| other.overlaps(&subnet)) {
            false => Ok(()),
            true => Err(EngineError::not_allowed(format!(
                "create network {}: the pool {subnet} of plugin {:?} overlaps with that of another network",
                record.name,
                driver.name()
            ))),
        }
    }

    /// Gives a plugin back all that a network had. What fails is logged: the network goes in any case.
    pub(super) async fn release_pools(&self, record: &NetworkRecord) {
        if record.address_pools.is_empty() {
            return;
        }
        let given = self.given(record);
        let mut addresses = given.addresses.lock().await;
        let released = async {
            let driver = IpamDriver::get(&self.0.plugins, &record.ipam.driver).await?;
            for subnet in record.subnets() {
                addresses.extend(subnet.gateway.into_iter().chain(subnet.reserved));
            }
            let mut first = Ok(());
            for ip in std::mem::take(&mut *addresses) {
                if let Some(pool) = record.pool_of(ip) {
                    first = first.and(driver.release_address(pool, ip).await);
                }
            }
            for pool in record.address_pools.values() {
                first = first.and(driver.release_pool(pool).await);
            }
            first
        };
        if let Err(error) = released.await {
            tracing::warn!(network.name = %record.name, %error, "plugin failed to release all addresses of a network");
        }
        let _ = std::fs::remove_file(&given.file);
        self.state().given.remove(&record.id);
    }

    /// Asks the plugin for a container's addresses, those that are wanted if there are such.
    pub(super) async fn addresses_by_plugin(
        &self,
        network: &NetworkRecord,
        wanted: &EndpointIpamConfig,
        mac: &mut Option<Mac>,
    ) -> Result<Vec<Cidr>> {
        let fail = || failed(JOIN, network);
        let driver = IpamDriver::wait_for(&self.0.plugins, &network.ipam.driver).await;
        let driver = driver.map_err(fail())?;
        if mac.is_none() && driver.wants_mac().await.map_err(fail())? {
            let [a, b, c, d] = rand::random::<[u8; 4]>();
            *mac = Some(Mac([0x02, 0x42, a, b, c, d]));
        }
        let mac = mac.map(|mac| mac.to_string()).unwrap_or_default();
        let given = self.given(network);
        let mut addresses = given.addresses.lock().await;
        // One of them may be what is wanted.
        self.release_unused(&driver, network, &given.file, &mut addresses)
            .await;
        let mut own = Vec::new();
        for (text, v4) in [(&wanted.ipv4_address, true), (&wanted.ipv6_address, false)] {
            let asked = match address(text, "address")? {
                Some(ip) => Some(Addresses::check_asked(ip, &network.subnets())?),
                None => None,
            };
            let of_family = network.subnets().into_iter();
            let of_family = of_family.filter(|subnet| subnet.subnet.is_ipv4() == v4);
            let pools = of_family.filter(|it| asked.is_none_or(|ip| it.subnet.contains(ip)));
            let taken = take_from(&driver, network, pools.collect(), asked, &mac).await;
            if let Ok(Some(ip)) = &taken {
                addresses.insert(ip.addr);
                self.state().addresses.hold(&network.id, ip.addr);
            }
            let saved = save_json(&given.file, &*addresses, false);
            match taken.map_err(fail()).and_then(|ip| saved.map(|()| ip)) {
                Ok(ip) => own.extend(ip),
                Err(error) => {
                    let mut state = self.state();
                    let mut release = |ip: &Cidr| state.addresses.release(&network.id, ip.addr);
                    own.iter().for_each(&mut release);
                    drop(state);
                    self.release_behind(network);
                    return Err(error);
                }
            }
        }
        Ok(own)
    }

    /// Notifies the plugin of freed addresses in the background, so that the caller does not wait.
    pub(super) fn release_behind(&self, network: &NetworkRecord) {
        if network.address_pools.is_empty() {
            return;
        }
        let (networks, network) = (self.clone(), network.clone());
        // Bounded by the plugin's timeout. The next release handles what is left.
        skep_async::spawn(async move { networks.release(&network).await });
    }

    async fn release(&self, network: &NetworkRecord) {
        let given = self.given(network);
        let mut addresses = given.addresses.lock().await;
        if self.unused(network, &addresses).is_empty() {
            return;
        }
        match IpamDriver::wait_for(&self.0.plugins, &network.ipam.driver).await {
            Ok(driver) => {
                let file = &given.file;
                self.release_unused(&driver, network, file, &mut addresses)
                    .await;
            }
            Err(error) => {
                tracing::warn!(network.name = %network.name, %error, "plugin is unavailable to release the address of a container");
            }
        }
    }

    /// Gives back what a crash left, once all containers that run are counted.
    pub(crate) async fn release_left_by_plugins(self) {
        self.0.are_members_counted.store(true, Ordering::Release);
        let all: Vec<_> = self.state().by_id.values().cloned().collect();
        let by_plugin = all.iter().filter(|it| !it.address_pools.is_empty());
        futures::future::join_all(by_plugin.map(|network| self.release(network))).await;
    }

    fn unused(&self, network: &NetworkRecord, given: &BTreeSet<IpAddr>) -> Vec<IpAddr> {
        if !self.0.are_members_counted.load(Ordering::Acquire) {
            return Vec::new();
        }
        let state = self.state();
        let unused = given
            .iter()
            .filter(|ip| !state.addresses.is_taken(&network.id, **ip));
        unused.copied().collect()
    }

    async fn release_unused(
        &self,
        driver: &IpamDriver,
        network: &NetworkRecord,
        file: &std::path::Path,
        given: &mut BTreeSet<IpAddr>,
    ) {
        for ip in self.unused(network, given) {
            let pool = network.pool_of(ip).unwrap_or_default();
            if let Err(error) = driver.release_address(pool, ip).await {
                tracing::warn!(network.name = %network.name, %error, "plugin failed to release the address of a container");
                // If the plugin refuses, it does not consider the address allocated.
                if !error.is_refusal() {
                    continue;
                }
            }
            given.remove(&ip);
            if let Err(error) = save_json(file, &*given, false) {
                tracing::warn!(network.name = %network.name, %error, "saving the addresses allocated by a plugin failed");
            }
        }
    }

    fn given(&self, network: &NetworkRecord) -> Arc<GivenAddresses> {
        let mut state = self.state();
        let given = state.given.entry(network.id.clone()).or_insert_with(|| {
            let file = self.0.dir.join(format!("{}.addresses", network.id));
            // Without the file nothing was given yet.
            let addresses = load_json(&file).unwrap_or_default();
            Arc::new(GivenAddresses {
                file,
                addresses: tokio::sync::Mutex::new(addresses),
            })
        });
        given.clone()
    }
}

/// Takes an address of the first pool that has one.
async fn take_from(
    driver: &IpamDriver,
    network: &NetworkRecord,
    pools: Vec<Subnet>,
    asked: Option<IpAddr>,
    mac: &str,
) -> std::result::Result<Option<Cidr>, PluginError> {
    let mut taken = Ok(None);
    for Subnet { subnet, .. } in pools {
        let pool = network.pool_of(subnet.addr).unwrap_or_default();
        let whom = AddressFor::Container(mac);
        let given = driver.request_address(pool, asked, whom).await;
        let placed = given.and_then(|text| {
            let ip: Option<IpAddr> = without_prefix(&text).parse().ok();
            let ip = ip.filter(|ip| subnet.contains(*ip));
            let bad = || {
                let why = format!("{text:?} is not an address of {subnet}");
                driver.nonsense("RequestAddress", &why)
            };
            Ok(Some(Cidr::new(ip.ok_or_else(bad)?, subnet.prefix)))
        });
        taken = placed;
        if taken.is_ok() {
            break;
        }
    }
    taken
}

fn without_prefix(text: &str) -> String {
    text.split('/').next().unwrap_or_default().to_owned()
}

/// Reads an address that may be left out.
fn address(text: &str, what: &str) -> Result<Option<IpAddr>> {
    if text.is_empty() {
        return Ok(None);
    }
    let bad = |_| EngineError::invalid(format!("invalid {what} {text}: invalid address"));
    text.parse().map(Some).map_err(bad)
}
